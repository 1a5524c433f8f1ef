/** The settings of a node's etcd API, with their defaults. */
import type { NodeMetrics } from "../../store/groups/mod.ts";
import type { ServiceLimits } from "../../service/limits.ts";

/** The settings of a node's etcd API. Settings that are left out or undefined take their defaults. */
export type EtcdOptions = {
  /** The member name. Null selects `<cluster>-<id>`. */
  readonly name?: string | null | undefined;
  /** The client URLs in the member list. If empty, the URL of the etcd port is listed. */
  readonly clientUrls?: readonly string[] | undefined;
  /** The peer URLs in the member list. If empty, the URL of the replication port is listed. */
  readonly peerUrls?: readonly string[] | undefined;
  /** The size limit of a request that writes. Bytes. */
  readonly requestBytesMax?: number | undefined;
  /** The limit on the comparisons of a transaction and on the operations of each branch. */
  readonly txnOperationsMax?: number | undefined;
  /** How often an idle watch with `progress_notify` receives a progress notification. Milliseconds. */
  readonly watchProgressMs?: number | undefined;
  /** How long a token stays valid after its last use. Milliseconds. */
  readonly tokenTtlMs?: number | undefined;
  /** `member add --learner` is refused once the cluster has this many learners. */
  readonly learnersMax?: number | undefined;
  /** Puts are refused once the keys and values of a space would exceed this size. 0 means no quota. Bytes. */
  readonly quotaBytes?: number | undefined;
  /** The same for the keys and values with their history. A put beyond it raises the alarm NOSPACE. Bytes. */
  readonly backendQuotaBytes?: number | undefined;
  /** The members that this node was started with. They are listed until they have stored their attributes. */
  readonly initialMembers?: readonly { readonly name: string; readonly peerURLs: readonly string[] }[] | undefined;
  /** Whether calls are also served as JSON under `/v3/`. */
  readonly hasGateway?: boolean | undefined;
  /** Whether `/metrics` needs no user when authentication is enabled, as in etcd. */
  readonly hasPublicMetrics?: boolean | undefined;
};

/** The options after the defaults have been filled in. */
export type EtcdSettings = { readonly [Name in keyof EtcdOptions]-?: Exclude<EtcdOptions[Name], undefined> };

const defaults: EtcdSettings = {
  name: null,
  clientUrls: [],
  peerUrls: [],
  requestBytesMax: 1.5 * 1024 * 1024,
  txnOperationsMax: 128,
  watchProgressMs: 600_000,
  tokenTtlMs: 3_600_000,
  learnersMax: Infinity,
  quotaBytes: 0,
  backendQuotaBytes: 0,
  initialMembers: [],
  hasGateway: true,
  hasPublicMetrics: false,
};

export function etcdSettings(options: EtcdOptions = {}): EtcdSettings {
  return { ...defaults, ...Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) };
}

/** The largest gRPC message that is accepted, and the size of watch fragments. etcd adds the same overhead. Bytes. */
export function messageBytesMaxOf({ requestBytesMax }: EtcdSettings): number {
  return requestBytesMax + 512 * 1024;
}

/** The etcd version whose API is implemented. Clients check it before they use newer features. */
export const etcdVersion = "3.6.6";

/** The cluster and storage versions have no patch level. */
export const etcdClusterVersion = "3.6.0";

/**
 * The limit that status and metrics report: a quota, or else the size at which data like the present would fill the memory
 * limit. Alerts compare the database size with it. Null if there is neither. Bytes.
 */
export function reportedQuota(
  { backendQuotaBytes, quotaBytes }: EtcdSettings,
  { memoryLimitBytes }: ServiceLimits,
  { memory }: NodeMetrics,
): number | null {
  const factor = 1 + memory.evictable / (memory.pinnedData + memory.pinnedHistory || 1);
  return (
    [backendQuotaBytes, quotaBytes, Math.floor(factor * memoryLimitBytes)].find(
      (bytes) => bytes > 0 && bytes < Infinity,
    ) ?? null
  );
}

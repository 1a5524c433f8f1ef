/** The input of the checks. `collect.ts` collects it from the nodes. */
import type { ExpiringCertificate } from "../api/certificate_list.ts";
import type { Assessment, Survey } from "../api/cluster_view.ts";
import type { PeerReport } from "../api/node_status.ts";
import type { Json } from "../api/types.ts";
import type { Hint } from "../lib/errors.ts";

export interface Examination extends Survey, Assessment {
  /** By node id. A node that has not responded has no report. */
  readonly machines: ReadonlyMap<number, MachineReport>;
  /** Peers that are still missing entries that the leader had at the first survey. */
  readonly lagging: readonly PeerReport[];
  /** The round-trip time from the leader to each node, in milliseconds: the lower of two samples. */
  readonly roundTrips: ReadonlyMap<number, number>;
  /** The spaces other than `default`, with the cluster's voters as `wanted_voters` if they follow those. Empty without a leader. */
  readonly spaces: readonly SpaceReport[];
  /** Whether authentication is enabled; null if unknown. */
  readonly hasUsers: boolean | null;
  /** The user of the requests; null without authentication. */
  readonly user: string | null;
  /** Whether that user may see the hosts and the backups. */
  readonly isRoot: boolean;
  /** Undefined without the role root. */
  readonly backup?: Json<"backupStatus"> | undefined;
  /** Undefined as `backup` is, without a leader, and for a cluster without its own CA. */
  readonly ca?: Json<"caStatus"> | undefined;
  /** Including expired tokens. Undefined as `backup` is, and without a leader. */
  readonly joinTokens?: Json<"joinTokens">["tokens"] | undefined;
  /** The client certificates that need a successor. Undefined as `joinTokens` is. */
  readonly expiringCertificates?: readonly ExpiringCertificate[] | undefined;
  /** For a cluster of `proa/raft`: the hashes of the states at one index. */
  readonly replicaHashes: readonly ReplicaHash[];
  /** The id of the local machine; null if the system does not provide one. */
  readonly here: string | null;
  /** The doctor's client certificate; null if it has none. */
  readonly ownCertificate: {
    readonly name: string;
    readonly from: number;
    readonly until: number;
    /** Set if the context renews the certificate, and the cluster would grant that now. */
    readonly isRenewed?: boolean;
    /** How to replace a certificate that was imported with its context. */
    readonly renewal?: Hint | undefined;
  } | null;
  /** Whether the cluster is this user's demo. */
  readonly isDemo: boolean;
  /** Whether the cluster was created with `--init`. Known only with the role root. */
  readonly isManaged: boolean;
}

export type SpaceReport = Json<"space">;

export type MachineReport = Json<"machine"> & {
  /** How far the node's clock is ahead of the local clock, give or take `clockErrorMs`. */
  readonly clockAheadMs: number;
  readonly clockErrorMs: number;
};

/** The sync latency above which a disk counts as slow. Hard disks need half of it, and SSDs a tenth. Milliseconds. */
export const syncMsMax = 25;

/** The hash of the state of one `proa/raft` replica, after the command with the number `sequence`. */
export interface ReplicaHash {
  readonly id: number;
  readonly index: number;
  readonly sequence: number;
  readonly hash: string | null;
}

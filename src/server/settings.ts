/** The options that an entry point starts a node with, and the settings that the startup sequence derives from them. */
import type { EtcdListener, EtcdOptions } from "../protocols/etcd/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { HostPort, ServerAddress } from "../api/server_list.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";
import type { NodeLimits, Retention } from "../store/groups/mod.ts";
import type { Server } from "../raft/mod.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { JoinToken } from "../auth/join_token.ts";
import type { ClusterKey } from "../transport/mod.ts";
import type { Member } from "./member.ts";
import type { SettingOptions } from "./setting_options.ts";
import type { StartRecord } from "./start_record.ts";
import type { JwtTokens } from "../auth/jwt.ts";

/** The settings of node_settings.ts, of which some are required here, and the options that are not settings. */
export interface StartOptions extends SettingOptions {
  readonly id: number;
  /** The data directory, an absolute path. */
  readonly data: string;
  readonly cluster: string;
  /** The id of a new cluster. By default it is derived from `servers`. */
  readonly clusterId?: string | undefined;
  /** The node addresses that the operator gave. A new cluster needs all of them; a restart needs none. */
  readonly servers: readonly ServerAddress[];
  /** Set if the operator named no cluster, so that `id` and `servers` are the defaults for a single node. */
  readonly hasDefaultServers?: boolean;
  /** The ids in `servers` that are learners in a new cluster. */
  readonly observers: readonly number[];
  /** The `Authorization` header and the timeout for requests to the addresses in `join`. */
  readonly joinAuthorization?: string | undefined;
  readonly joinTimeoutMs?: number | undefined;
  /** The recorded security settings that this start does not inherit. `cert` stands for all TLS settings. */
  readonly forgets?: "all" | { readonly cert?: true; readonly clusterKeyFile?: true } | undefined;
  /** Recorded together with the security settings. */
  readonly startRecord?: StartRecord | undefined;
  readonly managed?: ManagedOptions;
  readonly limits: NodeLimits;
  /** The memory that the process must stay under. */
  readonly memoryLimitBytes: number;
  /** Whether that limit is the host's, which may change while the node runs. */
  readonly isMemoryLimitDetected?: boolean;
  readonly etcd?: EtcdOptions | undefined;
  readonly etcdMember?: EtcdMemberOptions;
  /** The directory that lists the network faults to inject. Without it, fault injection is off. */
  readonly allowFaults?: string | undefined;
  readonly version: string;
}

export type Addresses = Omit<ServerAddress, "id">;

/** For a cluster with its own CA. A restart of such a node needs none of them. */
export interface ManagedOptions {
  readonly init: boolean;
  /** Replaces the CA of a one-node cluster. */
  readonly newCa: boolean;
  /** Called only when the token is needed, so that a token file may be deleted after the first start. */
  readonly token: (() => JoinToken) | null;
  readonly learner: boolean;
  /** Called once the node serves, if this start has initialized the cluster. */
  readonly onInitialized: (token: JoinToken, endpoint: string) => void;
  /** Called when the node serves and has the administrator's certificate, and when the members change. */
  readonly onAdministrator: (access: AdministratorAccess) => void;
  /** Called if the members report a removal that this node has missed. */
  readonly onRemoved?: () => void;
}

export interface AdministratorAccess {
  readonly cluster: string;
  readonly isNewCluster: boolean;
  readonly endpoints: readonly string[];
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** What only etcd's flags can express. */
export interface EtcdMemberOptions {
  /** The advertised peer addresses. If none is the stored one, the member moves to the first. */
  readonly peerAddresses: readonly HostPort[];
  /** Whether the operator has chosen a service port. Without one, the peer port serves its requests. */
  readonly wantsServicePort: boolean;
  /** Where the other members may serve requests, for a member that has moved. */
  readonly contacts: { readonly peers: readonly string[]; readonly services: readonly string[] };
  /** The listeners and certificates of the etcd API, instead of the host and the certificates of the service port. */
  readonly listeners: readonly EtcdListenAddress[];
  readonly clientTls: NodeTlsSettings | null;
  /** For the peer port and the service port, with etcd's restrictions. */
  readonly peerTls: NodeTlsSettings | null;
  /** Compacts the space `default` on etcd's schedule. */
  readonly retention: Retention | null;
  readonly jwt: JwtTokens | null;
}

export interface NodeSettings extends StartOptions {
  readonly transport: "tcp" | "udp";
  readonly tls: NodeTlsSettings | null;
  readonly clusterKey: ClusterKey | null;
  /** Whether `insecure` comes from the data directory, and not from this start. */
  readonly inheritsInsecure: boolean;
  /** The members that the cluster reported to a joining node. Such a node learns its configuration from the log. */
  readonly joined: readonly Server[] | null;
}

export interface EtcdListenAddress extends HostPort, Required<Pick<EtcdListener, "serves">> {
  /** A Unix socket, which replaces the host and the port. */
  readonly path?: string;
  readonly http: boolean;
  readonly https: boolean;
}

export interface NodeEnvironment {
  readonly runtime: Runtime;
  readonly logger: Logger;
  /** Where this host records the members that it has run, outside their data directories. Without it, nothing is recorded. */
  readonly membersDirectory?: string | null;
  /** Called when the data is loaded and no port is open yet. A rejection aborts the start. */
  readonly beforeListening?: (member: Member) => Promise<void> | void;
}

/** The settings and the environment that a node is started with. */
import type { EtcdListener, EtcdOptions } from "../protocols/etcd/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { ListenAddress } from "../api/listen_address.ts";
import type { HostPort, ServerAddress } from "../api/server_list.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";
import type { Node, NodeLimits, NodeService } from "../store/groups/mod.ts";
import type { Server } from "../raft/mod.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { Disposals } from "../lib/disposals.ts";
import type { ServiceContext } from "../service/context.ts";
import type { Retention } from "./auto_compaction.ts";
import type { CertificatePolicy } from "./managed/certificate_policy.ts";

export interface NodeSettings {
  readonly id: number;
  /** The node addresses that the operator gave. A new cluster needs all of them; a restart needs none. */
  readonly servers: readonly ServerAddress[];
  /** The ids in `servers` that are learners in a new cluster. */
  readonly observers: readonly number[];
  /** The bind addresses for peers and clients, if they differ from the advertised addresses. */
  readonly listen?: { readonly replicate: ListenAddress | null; readonly service: ListenAddress | null };
  /**
   * The running cluster that a new node joins. The node starts with an empty configuration and learns it from the log.
   */
  readonly join: { readonly clusterId: string; readonly servers: readonly Server[] } | null;
  /** The addresses of this node, if they replace those in `servers` and in the log. */
  readonly advertised?: ServerAddress;
  /** The id of a new cluster. By default it is derived from `servers`. */
  readonly clusterId?: string;
  /** The data directory, an absolute path. */
  readonly data: string;
  readonly cluster: string;
  readonly limits: NodeLimits;
  /** The memory that the process must stay under. */
  readonly memoryLimitBytes: number;
  readonly transport: TransportSettings;
  /** The certificates and the TLS modes. Null or omitted: no TLS. */
  readonly tls?: NodeTlsSettings | null;
  /** Host names that browsers may use besides those of the members. */
  readonly allowedHosts?: readonly string[];
  /** The port of the etcd API. Null or omitted: none. */
  readonly etcdPort?: number | null;
  /** The space for etcd clients that do not select one. Default: `default`. */
  readonly etcdSpace?: string;
  readonly etcd?: EtcdOptions | undefined;
  /** Listeners and certificates for the etcd API, instead of the host and the certificates of the service port. */
  readonly etcdListeners?: { readonly addresses: readonly EtcdListenAddress[]; readonly tls: NodeTlsSettings | null };
  /** Compacts the space `default` on etcd's schedule. */
  readonly retention?: Retention | null;
  /** The absolute path of the audit log, and whether it also records every write to a key. */
  readonly audit?: { readonly path: string; readonly writes: boolean } | null;
  /** The absolute path of the directory that lists the network faults to inject. Without it, fault injection is off. */
  readonly allowFaults?: string | null;
  /** Whether to serve the dashboard at `/`. Default: true. */
  readonly ui?: boolean;
  readonly version: string;
}

/** The peer transport. */
export interface TransportSettings {
  readonly kind: "tcp" | "udp";
  /** The largest datagram, in bytes; null chooses a size for each peer. Only for `udp`. */
  readonly mtu: number | null;
  /** The file with the cluster key; null if peers are not authenticated by a key. */
  readonly clusterKeyFile: string | null;
}

export interface EtcdListenAddress extends HostPort, Required<Pick<EtcdListener, "serves">> {
  readonly http: boolean;
  readonly https: boolean;
}

export interface NodeEnvironment {
  readonly runtime: Runtime;
  readonly logger: Logger;
  /** Called when the data is loaded and no port is open yet. A rejection aborts the start. */
  readonly beforeListening?: (node: Node) => Promise<void>;
  /** For a cluster that has its own CA. */
  readonly certificatePolicy?: (node: () => Node) => CertificatePolicy;
  /** Called once the node serves; it may not be ready yet. */
  readonly onServing?: (node: NodeService, serving: ServingState) => void;
}

export interface ServingState {
  readonly context: ServiceContext;
  /** Collects cleanup for when the node stops. Valid only during `onServing`. */
  readonly running: Disposals;
  /** Reads the certificates again and reopens the audit log. */
  readonly reload: () => void;
}

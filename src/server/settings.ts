/** The settings and the environment that a node is started with. */
import type { EtcdListener, EtcdOptions } from "../protocols/etcd/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { ListenAddress } from "../local/listen_address.ts";
import type { HostPort, ServerAddress } from "../local/server_list.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";
import type { Node, NodeLimits, NodeService } from "../node/mod.ts";
import type { Server } from "../raft/mod.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { Disposals } from "../lib/disposals.ts";
import type { ServiceContext } from "../service/context.ts";
import type { Retention } from "./auto_compaction.ts";
import type { CertificatePolicy } from "./managed/certificate_policy.ts";

export interface NodeSettings {
  readonly id: number;
  /** Where nodes listen, as far as the operator says so; a new cluster needs all of them, a node that was started before needs none. */
  readonly servers: readonly ServerAddress[];
  /** Ids from `servers` that only receive the log in a new cluster: its learners. */
  readonly observers: readonly number[];
  /** Where this node listens for other nodes and for clients, if not where they reach it. */
  readonly listen?: { readonly replicate: ListenAddress | null; readonly service: ListenAddress | null };
  /** The running cluster that a new node is to join: it starts with an empty configuration and learns the rest from the log. */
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
  /** Certificates, and who is served without; null, and left out, for a node that speaks no TLS. */
  readonly tls?: NodeTlsSettings | null;
  /** Names that requests of browsers may use besides those of the members. */
  readonly allowedHosts?: readonly string[];
  /** The port on which the node serves the API of etcd; null or left out: none. */
  readonly etcdPort?: number | null;
  /** The space that its clients use where they name none; left out: `default`. */
  readonly etcdSpace?: string;
  readonly etcd?: EtcdOptions | undefined;
  /** Listeners and certificates for the etcd API, instead of the host and the certificates of the service port. */
  readonly etcdListeners?: { readonly addresses: readonly EtcdListenAddress[]; readonly tls: NodeTlsSettings | null };
  /** Compacts the space `default` on etcd's schedule. */
  readonly retention?: Retention | null;
  /** Where it is written who changed what, an absolute path, and whether each write to a key is. */
  readonly audit?: { readonly path: string; readonly writes: boolean } | null;
  /** The directory that names the links that this node is to break, an absolute path; without it the node takes no such orders. */
  readonly allowFaults?: string | null;
  /** Whether browsers get the dashboard at `/`; they do unless it says no. */
  readonly ui?: boolean;
  readonly version: string;
}

/** What carries the messages between nodes. */
export interface TransportSettings {
  readonly kind: "tcp" | "udp";
  /** The largest datagram, in bytes; null lets the path to each peer decide. Only for `udp`. */
  readonly mtu: number | null;
  /** A file with the secret of the cluster; null where there is none: then the replicate port believes every sender. */
  readonly clusterKeyFile: string | null;
}

export interface EtcdListenAddress extends HostPort, Required<Pick<EtcdListener, "serves">> {
  readonly http: boolean;
  readonly https: boolean;
}

export interface Surroundings {
  readonly runtime: Runtime;
  readonly logger: Logger;
  /** Called when the data is loaded and no port is open yet. A rejection aborts the start. */
  readonly beforeListening?: (node: Node) => Promise<void>;
  /** For a cluster that has its own CA. */
  readonly certificatePolicy?: (node: () => Node) => CertificatePolicy;
  /** Told once the node serves; it may not be ready yet. */
  readonly onServing?: (node: NodeService, serving: Serving) => void;
}

export interface Serving {
  readonly context: ServiceContext;
  /** Collects cleanup for when the node stops. Valid only during `onServing`. */
  readonly running: Disposals;
  /** Reads the certificates again and reopens the audit log. */
  readonly reload: () => void;
}

/** The public options of a node that runs inside another program. */
import type { EtcdOptions } from "../protocols/etcd/mod.ts";
import type { TlsFiles } from "../client/calls.ts";
import type { Logger } from "../lib/logger.ts";

/** The options of `startNode`. */
export interface NodeOptions extends BaseNodeOptions {
  /** The name of the cluster. Peers with a different name are rejected. Default: `proa`. */
  readonly cluster?: string;
  /** Also serves the etcd API on this port, on the host of the service port. Default: none. */
  readonly etcdPort?: number;
  /** The space for etcd clients that do not select one. Default: `default`. */
  readonly etcdSpace?: string;
  /** The member name, URLs and limits of the etcd API. */
  readonly etcd?: EtcdOptions;
}

/** The options that `startNode` and `startReplica` share. */
export interface BaseNodeOptions {
  /** The id of this node in `servers`. */
  readonly id: number;
  /** All nodes of the cluster: `id,host:replicatePort[,host:servicePort];…`, the same text on each of them. */
  readonly servers: string;
  /** The bind address for peers, if it differs from the one in `servers`: `0.0.0.0`, `10.0.0.1:4001`, `[::]:4001`. */
  readonly listen?: string;
  /** The bind address for clients. */
  readonly listenService?: string;
  /** The data directory. A start creates it if it is missing. */
  readonly data: string;
  /** Fails unless `data` holds a node, so that a volume that is not mounted never becomes a new cluster. */
  readonly existing?: boolean;
  /** Allows the node to serve other hosts without TLS or credentials. The directory remembers that while the node needs it. */
  readonly insecure?: boolean;
  /** The peer transport, which must be the same on all nodes. Default: `tcp`. */
  readonly transport?: "tcp" | "udp";
  /**
   * A file with the secret that all nodes share. Without it or `tls`, peers are not authenticated. Default: the file of the
   * last start. `null` drops that file.
   */
  readonly clusterKeyFile?: string | null;
  /**
   * Enables TLS on both ports (for peers, with the `tcp` transport), using a node certificate signed by the CA. `cert`
   * is that certificate. Changed files are reloaded. Default: the settings of the last start. `null` drops those
   * settings. Plain HTTP and TCP require loopback addresses or `insecure`.
   *
   * The `mode` `both` is for a migration: it also accepts plain connections, and uses them for nodes without TLS.
   * `clientCertificates` says whether clients must present a certificate.
   */
  readonly tls?:
    | (TlsFiles & {
        readonly cert: string;
        readonly mode?: "required" | "both";
        readonly clientCertificates?: "required" | "optional";
      })
    | null;
  /** Host names that browsers and load balancers may use besides those in `servers`, such as `kv.example.org`. */
  readonly allowedHosts?: readonly string[];
  /** How long a follower waits for its leader before it starts an election, in milliseconds. Default: 1000. */
  readonly electionTimeoutMs?: number;
  /** How often a leader sends heartbeats, in milliseconds: at most a third of the election timeout. Default: 80. */
  readonly heartbeatMs?: number;
  /** Receives the log messages of the node. Default: no logging. */
  readonly logger?: Logger;
}

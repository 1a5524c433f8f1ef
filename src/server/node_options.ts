/** The public options of a node that runs inside another program. */
import type { EtcdOptions } from "../protocols/etcd/mod.ts";
import type { TlsFiles } from "../client/calls.ts";
import type { Logger } from "../lib/logger.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";

export interface NodeOptions {
  /** Which of `servers` this node is. */
  readonly id: number;
  /** All nodes of the cluster: `id,host:replicatePort[,host:servicePort];…`, the same text on each of them. */
  readonly servers: string;
  /** Where it listens for other nodes, if not at its address in `servers`: `0.0.0.0`, `10.0.0.1:4001`, `[::]:4001`. */
  readonly listen?: string;
  /** The same for clients. */
  readonly listenService?: string;
  /** The directory that it keeps its data in, made when it does not exist. */
  readonly data: string;
  /** The name of the cluster: nodes of another name are strangers. Default: `proa`. */
  readonly cluster?: string;
  /** What carries the messages between nodes, the same on all of them. Default: `tcp`. */
  readonly transport?: "tcp" | "udp";
  /** A file with the secret that all nodes share. Default: none, and whoever reaches the replicate port may speak. */
  readonly clusterKeyFile?: string;
  /**
   * Makes both ports speak TLS, and the transport `tcp`: with a certificate that its authority has signed for this node. Files are
   * read again when they change. Default: none, and plain HTTP and TCP.
   */
  readonly tls?: TlsFiles & { readonly cert: string } & Partial<Pick<NodeTlsSettings, "mode" | "clientCertificates">>;
  /** Serve the API of etcd on this port, too, on the host of the service port. Default: none. */
  readonly etcdPort?: number;
  /** The space that clients of etcd use where they name none. Default: `default`. */
  readonly etcdSpace?: string;
  /** The member name, URLs and limits of the etcd API. */
  readonly etcd?: EtcdOptions;
  /** Host names that pages and balancers may use for this node besides those in `servers`, such as `kv.example.org`. Default: none. */
  readonly allowedHosts?: readonly string[];
  /** How long a follower waits for its leader before it starts an election, in milliseconds. Default: 400. */
  readonly electionTimeoutMs?: number;
  /** How often a leader sends heartbeats, in milliseconds: at most a third of the election timeout. Default: 80. */
  readonly heartbeatMs?: number;
  /** Told what happens to the node. Default: nobody. */
  readonly logger?: Logger;
}

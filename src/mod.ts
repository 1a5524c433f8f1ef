/**
 * proa as a library: {@link connect} is a client of a cluster, {@link startNode} makes this program one of its nodes. Both
 * run on Bun, Deno and Node.js, which has to be 22.13 or newer for a node. `docs/guides/library.md` shows them at work.
 *
 * The tour of the folders: `client` is the library; `raft` is the protocol, pure and without I/O; `node` drives it through
 * the ports that `storage`, `transport` and `runtime` give a body; `kv` is the store that the log is applied to; `wire` is
 * all that knows bytes; `api` is the service port on the server in `http`; `local` are clusters of processes on one machine; `sim` runs all of it
 * from a seed; `lib` are the helpers that all of them use.
 */
import { resolve } from "node:path";
import type { TlsFiles } from "./client/calls.ts";
import { ProaError } from "./lib/errors.ts";
import { silentLogger } from "./lib/logger.ts";
import type { Logger } from "./lib/logger.ts";
import { parseListenAddress, type ListenAddress } from "./local/listen_address.ts";
import { formatHostPort, parseServers } from "./local/server_list.ts";
import { currentRuntime } from "./runtime/current.ts";
import type { NodeTlsSettings } from "./net/tls/node_tls.ts";

export * from "./connect.ts";
export { jsonLogger, lineLogger, type LogFields, type Logger, type LogLevel } from "./lib/logger.ts";

/** What {@link startNode} needs to know. */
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
  /** Host names that pages and balancers may use for this node besides those in `servers`, such as `kv.example.org`. Default: none. */
  readonly allowedHosts?: readonly string[];
  /** How long a follower waits for its leader before it starts an election, in milliseconds. Default: 400. */
  readonly electionTimeoutMs?: number;
  /** How often a leader sends heartbeats, in milliseconds: at most a third of the election timeout. Default: 80. */
  readonly heartbeatMs?: number;
  /** Told what happens to the node. Default: nobody. */
  readonly logger?: Logger;
}

/** A node that runs inside this program. */
export interface NodeHandle {
  readonly id: number;
  /** `host:port` for clients. */
  readonly service: string;
  /** `host:port` for the other nodes. */
  readonly replicate: string;
  /** Hands leadership over where it can, answers all who wait, and lets go of ports and data. May be called again. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a node that serves until it is stopped. Throws a {@link ProaError} that says what is in the way, and then leaves
 * nothing running. A node that finds its own disk broken while it runs throws where nobody catches, which ends the program:
 * nothing that it might still promise could be trusted.
 */
export async function startNode(options: NodeOptions): Promise<NodeHandle> {
  const { id, data, cluster = "proa", logger = silentLogger } = options;
  const servers = parseServers(options.servers);
  const runtime = await currentRuntime();
  const [{ defaultLimits }, { startNode: start }, { default: packageFile }] = await Promise.all([
    import("./node/mod.ts"), // only a program that embeds a node loads one
    import("./server/start_node.ts"),
    import("../package.json", { with: { type: "json" } }),
  ]);
  const { electionTimeoutMs = defaultLimits.electionTimeoutMs, heartbeatMs = defaultLimits.heartbeatMs } = options;
  if (!(heartbeatMs > 0 && electionTimeoutMs >= 3 * heartbeatMs)) {
    throw new ProaError("USAGE", "Cannot start a node: the election timeout is less than three heartbeats", {
      hint: "ten heartbeats are usual",
    });
  }
  const limits = { ...defaultLimits, electionTimeoutMs, heartbeatMs };
  const transport = { kind: options.transport ?? "tcp", mtu: null, clusterKeyFile: options.clusterKeyFile ?? null };
  const settings = {
    id,
    servers,
    observers: [],
    listen: { replicate: listenAddress(options.listen), service: listenAddress(options.listenService) },
    join: null,
    data: resolve(data),
    cluster,
    limits,
    transport,
    tls: tlsOf(options.tls),
    allowedHosts: options.allowedHosts ?? [],
    etcdPort: options.etcdPort ?? null,
    ...(options.etcdSpace !== undefined && { etcdSpace: options.etcdSpace }),
    version: packageFile.version,
  };
  const running = await start(settings, { runtime, logger });
  const self = servers.find((server) => server.id === id);
  let stopped: Promise<void> | null = null;
  const stop = (): Promise<void> => (stopped ??= running.disposeAsync());
  return {
    id,
    service: self === undefined ? "" : formatHostPort(self.service),
    replicate: self === undefined ? "" : formatHostPort(self.replicate),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

function listenAddress(text: string | undefined): ListenAddress | null {
  return text === undefined ? null : parseListenAddress(text);
}

function tlsOf(tls: NodeOptions["tls"]): NodeTlsSettings | null {
  return tls === undefined ? null : { ca: null, key: null, mode: "required", clientCertificates: "required", ...tls };
}

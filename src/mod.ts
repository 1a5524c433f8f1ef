/**
 * proa as a library: {@link connect} is a client of a cluster, {@link startNode} makes this program one of its nodes. Both
 * run on Bun, Deno and Node.js, which has to be 22.13 or newer for a node. `docs/guides/library.md` shows them at work.
 *
 * The tour of the folders: `client` is the library; `raft` is the protocol, pure and without I/O; `node` drives it through
 * the ports that `storage`, `transport` and `runtime` give a body; `kv` is the store that the log is applied to; `wire` is
 * all that knows bytes; `api` is the service port on the server in `http`; `local` are clusters of processes on one machine; `sim` runs all of it
 * from a seed; `lib` are the helpers that all of them use.
 */
import { silentLogger } from "./lib/logger.ts";
import { formatHostPort } from "./local/server_list.ts";
import { currentRuntime } from "./runtime/current.ts";
import type { NodeOptions } from "./server/node_options.ts";

export type { NodeOptions };
export * from "./connect.ts";
export { jsonLogger, lineLogger, type LogFields, type Logger, type LogLevel } from "./lib/logger.ts";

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
  const { id, logger = silentLogger } = options;
  const runtime = await currentRuntime();
  const [{ settingsOf }, { startNode: start }] = await Promise.all([
    import("./server/library_options.ts"), // only a program that embeds a node loads one
    import("./server/start_node.ts"),
  ]);
  const settings = await settingsOf(options);
  const running = await start(settings, { runtime, logger });
  const self = settings.servers.find((server) => server.id === id);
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

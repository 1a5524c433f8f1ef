/** Tells the service manager that started this process how the node is, by the protocol of sd_notify(3). Without one it tells nobody. */
import type { Environment } from "../context.ts";
import type { Logger } from "../../src/lib/logger.ts";
import type { GroupView, NodeService } from "../../src/node/mod.ts";
import type { Runtime } from "../../src/runtime/runtime.ts";
import { sendDatagram, type SocketFunctions } from "../../src/runtime/unix_datagram.ts";

/** The only group that there is. */
const group = 0;

export interface ServiceManager {
  /** Reports from now on when `node` becomes ready, and what it is. */
  follow(node: Pick<NodeService, "view" | "onChange">): void;
  /** Reports that the node ends, and that this may take `withinMs`. */
  stopping(withinMs: number): void;
}

const nobody: ServiceManager = { follow: () => undefined, stopping: () => undefined };

/** The manager that `env` names; begins to feed its watchdog, where it has one. */
export async function serviceManager(
  { openSocketFunctions }: Pick<Runtime, "openSocketFunctions">,
  env: Environment,
  logger: Logger,
): Promise<ServiceManager> {
  const path = env["NOTIFY_SOCKET"] ?? "";
  if (path === "") return nobody;
  const fail = (reason: string): ServiceManager => {
    logger.log("warn", "cannot notify the service manager", { socket: path, reason });
    return nobody;
  };
  let system: SocketFunctions;
  try {
    system = await openSocketFunctions();
  } catch (error) {
    return fail(error instanceof Error ? error.message : String(error));
  }
  const send = (text: string): boolean => sendDatagram(system, path, text);
  if (!send("STATUS=starting")) return fail("no process listens on the socket");
  feedWatchdog(env, () => send("WATCHDOG=1"));
  const tell = inOrder(send);
  return {
    follow(node) {
      let told = "";
      let isReady = false;
      const look = (): void => {
        const view = node.view(group);
        const status = `STATUS=${statusText(view)}`;
        const becomesReady = view.ready && !isReady;
        if (status === told && !becomesReady) return;
        told = status;
        isReady ||= view.ready; // a manager is told once; what comes later stands in the status
        tell(becomesReady ? ["READY=1", status] : [status]);
      };
      node.onChange(look);
      look();
    },
    stopping(withinMs) {
      tell(["STOPPING=1", "STATUS=stopping", `EXTEND_TIMEOUT_USEC=${withinMs * 1000}`]);
    },
  };
}

/** How long to wait when the manager has not read what it was told before. Milliseconds. */
const againMs = 100;

/** Sends what it is given, and again what the socket had no room for. */
function inOrder(send: (text: string) => boolean): (lines: readonly string[]) => void {
  const waiting: string[] = [];
  const flush = (): void => {
    while (waiting[0] !== undefined && send(waiting[0])) waiting.shift();
    if (waiting.length > 0) setTimeout(flush, againMs).unref();
  };
  return (lines) => {
    waiting.push(lines.join("\n"));
    if (waiting.length === 1) flush();
  };
}

function statusText({ role, term, leader, removed, ready }: GroupView): string {
  if (removed) return "this node has left the cluster";
  if (leader === null) return `no leader in term ${term}`;
  const place = role === "leader" ? `leads in term ${term}` : `follows node ${leader} in term ${term}`;
  return ready ? place : `${place}, not ready yet`;
}

/** Twice as often as is needed, from the event loop: a node that hangs is restarted. */
function feedWatchdog(env: Environment, feed: () => void): void {
  const everyMs = Number(env["WATCHDOG_USEC"] ?? "") / 2000;
  const isForUs = (env["WATCHDOG_PID"] ?? String(process.pid)) === String(process.pid);
  if (!isForUs || !(everyMs >= 1)) return;
  setInterval(feed, everyMs).unref();
}

/**
 * Reports the node's state to the service manager that started this process, using the sd_notify(3) protocol. Does
 * nothing without a service manager.
 */
import type { Environment } from "../context.ts";
import type { Logger } from "../../src/lib/logger.ts";
import type { GroupView, NodeService } from "../../src/store/groups/mod.ts";
import type { Runtime } from "../../src/runtime/runtime.ts";
import { sendDatagram, type SocketFunctions } from "../../src/runtime/unix_datagram.ts";

/** The group of the `default` space. */
const group = 0;

export interface ServiceManager {
  /** Starts reporting the readiness and role of `node`. */
  follow(node: Pick<NodeService, "view" | "onChange">): void;
  /** Reports that the node is stopping, which may take `withinMs`. */
  stopping(withinMs: number): void;
}

const nobody: ServiceManager = { follow: () => undefined, stopping: () => undefined };

/** Connects to the manager that `env` names, and starts feeding its watchdog, if it has one. */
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
        isReady ||= view.ready; // readiness is sent once; later changes appear in the status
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

/** The retry delay when the manager has not yet read earlier messages. Milliseconds. */
const againMs = 100;

/** Sends messages in order, and retries those for which the socket had no room. */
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

/** Feeds the watchdog at twice the required rate from the event loop, so that a hung node is restarted. */
function feedWatchdog(env: Environment, feed: () => void): void {
  const everyMs = Number(env["WATCHDOG_USEC"] ?? "") / 2000;
  const isForUs = (env["WATCHDOG_PID"] ?? String(process.pid)) === String(process.pid);
  if (!isForUs || !(everyMs >= 1)) return;
  setInterval(feed, everyMs).unref();
}

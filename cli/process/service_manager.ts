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

const noopManager: ServiceManager = { follow: () => undefined, stopping: () => undefined };

/** Connects to the manager that `env` names, and starts feeding its watchdog, if it has one. */
export async function serviceManager(
  { openSocketFunctions }: Pick<Runtime, "openSocketFunctions">,
  env: Environment,
  logger: Logger,
): Promise<ServiceManager> {
  const path = env["NOTIFY_SOCKET"] ?? "";
  if (path === "") return noopManager;
  const fail = (reason: string): ServiceManager => {
    logger.log("warn", "cannot notify the service manager", { socket: path, reason });
    return noopManager;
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
  const notify = orderedSender(send);
  return {
    follow: (node) =>
      followStatus(node, (status, becomesReady) => notify([...(becomesReady ? ["READY=1"] : []), `STATUS=${status}`])),
    stopping(withinMs) {
      notify(["STOPPING=1", "STATUS=stopping", `EXTEND_TIMEOUT_USEC=${withinMs * 1000}`]);
    },
  };
}

/** Reports the status now and when it changes. Readiness is reported once; later changes appear in the status. */
export function followStatus(
  node: Pick<NodeService, "view" | "onChange">,
  report: (status: string, becomesReady: boolean) => void,
): void {
  let lastStatus = "";
  let isReady = false;
  const reportStatus = (): void => {
    const view = node.view(group);
    const status = statusText(view);
    const becomesReady = view.ready && !isReady;
    if (status === lastStatus && !becomesReady) return;
    lastStatus = status;
    isReady ||= view.ready;
    report(status, becomesReady);
  };
  node.onChange(reportStatus);
  reportStatus();
}

/** The retry delay when the manager has not yet read earlier messages. Milliseconds. */
const retryMs = 100;

/** Sends messages in order, and retries those for which the socket had no room. */
function orderedSender(send: (text: string) => boolean): (lines: readonly string[]) => void {
  const waiting: string[] = [];
  const flush = (): void => {
    while (waiting[0] !== undefined && send(waiting[0])) waiting.shift();
    if (waiting.length > 0) setTimeout(flush, retryMs).unref();
  };
  return (lines) => {
    waiting.push(lines.join("\n"));
    if (waiting.length === 1) flush();
  };
}

function statusText({ role, term, leader, removed, ready }: GroupView): string {
  if (removed) return "this node has left the cluster";
  if (leader === null) return `no leader in term ${term}`;
  const roleText = role === "leader" ? `leads in term ${term}` : `follows node ${leader} in term ${term}`;
  return ready ? roleText : `${roleText}, not ready yet`;
}

/** Feeds the watchdog at twice the required rate from the event loop, so that a hung node is restarted. */
function feedWatchdog(env: Environment, feed: () => void): void {
  const intervalMs = Number(env["WATCHDOG_USEC"] ?? "") / 2000;
  const isForThisProcess = (env["WATCHDOG_PID"] ?? String(process.pid)) === String(process.pid);
  if (!isForThisProcess || !(intervalMs >= 1)) return;
  setInterval(feed, intervalMs).unref();
}

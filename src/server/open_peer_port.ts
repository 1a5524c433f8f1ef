/** Keeps a cluster with users from running with a peer port that anyone can use to bypass them. */
import { ProaError } from "../lib/errors.ts";
import { sleep } from "../lib/sleep.ts";
import type { NodeService } from "../store/groups/mod.ts";
import type { Disposals } from "../lib/disposals.ts";

/** A node that cannot apply its log, for example after a downgrade, must still open its ports to report that. */
const replayTimeoutMs = 10_000;

/**
 * Throws USAGE if the local log enables users. Call it before the port opens. A node that learns of users later, such
 * as a joining node, ends with the same error as an uncaught exception.
 */
export async function rejectOpenPeerPort(node: NodeService, running: Disposals): Promise<void> {
  if (!node.status(0).accepts_strangers) return;
  const isReplaying = (): boolean => node.view(0).appliedIndex < node.status(0).commit_index;
  const check = (): void => {
    if (!node.rules(0).enabled) return;
    throw new ProaError("USAGE", `The cluster has users, but the peer port of node ${node.id} accepts any sender`, {
      reason: "open_peer_port",
      hint: "protect the port with --cluster-key-file or --cert, or accept the risk with --insecure",
    });
  };
  for (const deadline = performance.now() + replayTimeoutMs; isReplaying() && performance.now() < deadline;)
    await sleep(10);
  check();
  const timer = setInterval(() => {
    if (node.view(0).ready && !isReplaying()) check();
  }, 1000);
  running.defer(() => clearInterval(timer));
}

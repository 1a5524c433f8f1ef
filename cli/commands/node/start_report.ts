/** The node's side of `--detach`: tells the waiting command when the node is ready, or that it never will be. */
import type { StartReport } from "../../process/detached.ts";
import { followStatus } from "../../process/service_manager.ts";
import { waitUntil } from "../../../src/host/wait.ts";
import { managedMember } from "../../../src/server/managed/pki_directory.ts";
import type { Node } from "../../../src/store/groups/mod.ts";

/** A script continues with commands, so a joining node is ready only when it has saved its context and become a voter. */
export function reportToParent(
  node: Node,
  data: string,
  hasContext: () => boolean,
  tell: (report: StartReport) => void,
): void {
  let wasReady = false;
  tell({ isServing: true });
  followStatus(node, (status, becomesReady) => {
    tell({ status });
    wasReady ||= becomesReady;
  });
  const outcome = (): StartReport | null => {
    const alarm = node.health.outOfService;
    if (node.view(0).removed) return { isRemoved: true };
    if (alarm !== null) return { alarm: `alarm ${alarm.kind}: ${alarm.message}` };
    if (!wasReady) return null;
    const member = managedMember(data);
    return member === null || (hasContext() && !member.wantsPromotion) ? { isReady: true } : null;
  };
  void waitUntil(Infinity, () => {
    const report = outcome();
    if (report !== null) tell(report);
    return report !== null;
  });
}

/**
 * Finishes the removals of spaces, on every node. A sealed replica takes its space out of the directory, in case the node
 * that proposed the seal has failed. A node that has dropped an unsealed space confirms that, which frees the name.
 */
import { groupZero } from "../service/group.ts";
import { releaseName } from "../service/spaces/space_changes.ts";
import { completeRemoval } from "../service/spaces/space_removal.ts";
import type { Node } from "../store/groups/mod.ts";
import type { BackgroundTask } from "./background_task.ts";

export function removalTask(node: Node): BackgroundTask {
  return {
    failure: "cannot finish the removal of a space",
    intervalMs: 250,
    async run(call) {
      if (node.sealedGroups.size + node.spaces.reservations.length === 0) return false;
      if (!node.view(groupZero).ready) return false;
      for (const group of [...node.sealedGroups]) {
        const [space, highest] = [node.spaces.byId(group), node.sealOf(group)];
        if (space === null || highest === null) continue;
        await completeRemoval(call, space, highest);
      }
      for (const reservation of node.spaces.reservations) await releaseName(call, reservation);
      return false;
    },
  };
}

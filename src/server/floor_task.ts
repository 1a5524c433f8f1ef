/**
 * Brings a cluster below the floor level up to it, or ends this node if a member is too old for that. The level is part
 * of the state hash, so it rises through the log. Every node asks, because a leader of the previous release waits to be asked.
 */
import { ProaError } from "../lib/errors.ts";
import { nodesWith } from "../lib/phrases.ts";
import { awaitApplied } from "../service/call.ts";
import { agreeOnLevel, membersBelow, membersThatRun, silentMembers } from "../service/cluster/level.ts";
import { type MemberStatus, statusOfMembers } from "../service/cluster/member_statuses.ts";
import { groupZero } from "../service/group.ts";
import type { Node } from "../store/groups/mod.ts";
import { floorLevel, previousRelease } from "../wire/mod.ts";
import type { BackgroundTask } from "./background_task.ts";

/** The obstacle of a node until an attempt has found a cause. */
export const awaitingFloor = `the cluster has not reached feature level ${floorLevel} yet`;

/** A member that responds at all is usually much faster, and the next attempt asks again. Milliseconds. */
const surveyMs = 4000;

/** Calls `exit` with the reason why this node must end. It would otherwise block all writes whenever it leads. */
export function floorTask(node: Node, exit: (error: ProaError) => void): BackgroundTask {
  const isDone = (): boolean => node.floorObstacle === null;
  let hasSeenLeader = false;
  return {
    failure: "writes wait for the feature level",
    intervalMs: 250,
    async run(call) {
      if (isDone() || node.view(groupZero).leader === null) return isDone();
      // A node that is behind cannot tell the level of its cluster, which may have left an old member behind long ago.
      await awaitApplied(call);
      // The first leader of a new cluster is about to commit its level.
      if (!hasSeenLeader) {
        hasSeenLeader = true;
        return isDone();
      }
      try {
        await agreeOnLevel(call, floorLevel);
      } catch (error) {
        if (!(error instanceof ProaError)) throw error;
        const members = await statusOfMembers({ ...call, deadline: call.context.clock.now() + surveyMs });
        if (isDone()) return true;
        const [older, silent] = [membersBelow(floorLevel, members), silentMembers(members)];
        const cause = silent.length > 0 ? `${nodesWith(silent, "does", "do")} not respond` : error.message;
        node.floorObstacle = `${awaitingFloor}: ${cause}`;
        if (older.length === 0) throw error.with({ message: node.floorObstacle });
        exit(olderMemberError(node, older));
      }
      return true;
    },
  };
}

function olderMemberError({ id }: Node, older: readonly MemberStatus[]): ProaError {
  return new ProaError(
    "UPGRADE_NEEDED",
    `Node ${id} cannot run in this cluster: ${membersThatRun(older)} a release before ${previousRelease}`,
    { hint: `upgrade every node to ${previousRelease} first, or stop all nodes and start them with this executable` },
  );
}

/**
 * Brings a cluster below the floor level up to it, or ends this node if a member is too old for that. The level is part
 * of the state hash, so it rises through the log. Every node asks, because a leader of the previous release waits to be asked.
 */
import { ProaError } from "../lib/errors.ts";
import { awaitApplied, type Call } from "../service/call.ts";
import { agreeOnLevel, membersBelow, membersThatRun } from "../service/cluster/level.ts";
import { statusOfMembers } from "../service/cluster/member_statuses.ts";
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
  let hasSeenLeader = false;
  return {
    failure: "writes wait for the feature level",
    intervalMs: 250,
    async run(call) {
      const isDone = (): boolean => node.floorObstacle === null;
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
        const refusal = await olderMemberError(call);
        if (isDone()) return true;
        node.floorObstacle = `${awaitingFloor}. ${error.message}`;
        if (refusal === null) throw error;
        exit(refusal);
      }
      return true;
    },
  };
}

async function olderMemberError(call: Call): Promise<ProaError | null> {
  const { node, clock } = call.context;
  const older = membersBelow(floorLevel, await statusOfMembers({ ...call, deadline: clock.now() + surveyMs }));
  if (older.length === 0) return null;
  return new ProaError(
    "UPGRADE_NEEDED",
    `Node ${node.id} cannot run in this cluster: ${membersThatRun(older)} a release before ${previousRelease}`,
    { hint: `upgrade every node to ${previousRelease} first, or stop all nodes and start them with this executable` },
  );
}

/** Decides from a current directory which of the spaces that a node lacks it may have lost (rules G7 and P18). Does no I/O. */
import { type CommitFloor, type NodeId, sameIds, unknownFloor } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";

export interface LostSpace {
  readonly space: Space;
  readonly floor: CommitFloor;
  /** The nodes that may lead the space. */
  readonly voters: readonly NodeId[];
}

export interface LackingNode {
  readonly id: NodeId;
  readonly clusterVoters: readonly NodeId[];
  /** Whether the node has found a loss by other means. */
  readonly hasEvidence: boolean;
}

/** Whether the directory proves that node `id` has stored the space. */
export function isHolder({ holders }: Space, id: NodeId): boolean {
  return holders?.includes(id) === true;
}

/**
 * A node without evidence of a loss was merely down while the `missing` spaces were created or moved. A node with evidence
 * may have lost every space in which it can have voted: the record of a holder is late, or absent below its feature level.
 */
export function lostSpaces(missing: readonly Space[], node: LackingNode): readonly LostSpace[] {
  const { id, clusterVoters } = node;
  if (!node.hasEvidence && !missing.some((space) => isHolder(space, id))) return [];
  return missing.flatMap((space) => {
    const { founders, holders } = space;
    const desired = space.voters ?? clusterVoters;
    const voters = holders === null ? founders : [...new Set([...founders, ...desired, ...holders])];
    // A space that is not founded has acknowledged nothing, and its only founder has promised nothing to other nodes.
    if (!voters.includes(id) || (holders === null && founders.length === 1)) return [];
    const isOnlyVoter = sameIds(desired, [id]) && (isHolder(space, id) || holders?.length === 0);
    return { space, voters, floor: { ...unknownFloor, partner: isOnlyVoter ? id : null } };
  });
}

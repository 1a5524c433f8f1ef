/** The Raft group of a request. Each space has its own group. */
import type { NodeService } from "../store/groups/mod.ts";
import type { GroupId } from "../raft/mod.ts";
import { defaultSpace } from "../wire/mod.ts";

/**
 * The group of the space `default`. It also stores the cluster-wide state: users, members and the directory of spaces.
 */
export const groupZero: GroupId = 0;

/** A node as it serves one space. */
export interface ServedGroup {
  readonly node: NodeService;
  readonly group: GroupId;
}

/** The name of the space of this group; empty if there is no such space. */
export function spaceOf({ node, group }: ServedGroup): string {
  return group === groupZero ? defaultSpace : (node.spaces.byId(group)?.name ?? "");
}

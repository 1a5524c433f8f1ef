/** Which Raft group a request is about: each space has one of its own. */
import type { NodeService } from "../node/mod.ts";
import type { GroupId } from "../raft/mod.ts";
import { defaultSpace } from "../wire/mod.ts";

/** The group of the space `default`. What is about the whole cluster is said there: users, members, the directory of spaces. */
export const groupZero: GroupId = 0;

/** A node as it serves one space. */
export interface ServedGroup {
  readonly node: NodeService;
  readonly group: GroupId;
}

/** The name of the space that has this group; empty where there is none. */
export function spaceOf({ node, group }: ServedGroup): string {
  return group === groupZero ? defaultSpace : (node.spaces.byId(group)?.name ?? "");
}

/** What the startup sequence and peer discovery need from a running node, whatever its state machine is. */
import type { NodeId, Server, GroupId, RaftState } from "../raft/mod.ts";
import type { Node } from "../store/groups/mod.ts";
import { groupZero } from "../service/group.ts";

export interface Member {
  readonly id: NodeId;
  /** The addresses that this node uses for the members. */
  readonly servers: readonly Server[];
  /** Uses other addresses for a member until the node stops. */
  relocate(server: Server): void;
  /** Null for a group that this node does not host. */
  stateOf(group: GroupId): Readonly<RaftState> | null;
  /** Calls `listener` after each change of the leader, the members or their addresses. */
  onChange(listener: () => void): void;
  /** Proposes the addresses of a member, if this node leads. */
  storeAddress(server: Server): void;
}

export function memberOf(node: Node): Member {
  return {
    id: node.id,
    get servers() {
      return node.servers;
    },
    relocate: (server) => node.relocate(server),
    stateOf: (group) => (node.hosts(group) ? node.inspect(group) : null),
    onChange: (listener) => node.onChange((group) => group === groupZero && listener()),
    storeAddress: (server) =>
      node.changeMembership(groupZero, { kind: "move", server }, { plan: false }, () => undefined),
  };
}

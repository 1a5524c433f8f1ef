/** What a node says of a space that it does not host. */
import { statusJson } from "../cluster/status_json.ts";
import { groupZero, type ServedGroup } from "../../../service/group.ts";
import type { Gateway } from "../../../service/routing/gateway.ts";

/** Of the space what others told this node; the rest is about the node. Its role is `none`: it has no part in the group. */
export function guestStatus({ node, group }: ServedGroup, gateway: Gateway): Readonly<Record<string, unknown>> {
  const { term, leader, revision, appliedIndex } = gateway.viewOf(group);
  const none = { voters: node.whereIs(group), outgoing: [], learners: [], learners_next: [], retired: [] };
  return {
    ...statusJson(node.status(groupZero)),
    group,
    role: "none",
    term,
    vote: null,
    leader,
    commit_index: 0,
    applied_index: appliedIndex,
    first_index: 0,
    last_index: 0,
    terms: [],
    snapshot_index: 0,
    revision,
    key_count: 0,
    state_hash: "",
    members: none,
    peers: [],
  };
}

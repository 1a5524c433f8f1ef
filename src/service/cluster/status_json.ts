/** The JSON form of a node's status, with field names in snake_case. */
import type { NodeStatus, ReplicaStatus } from "../../node/mod.ts";
import { groupZero, type ServedGroup } from "../group.ts";
import type { Router } from "../routing/router.ts";

/** Transport counters appear under two names: `messages_sent`, and `messagesSent` for backward compatibility. */
export function statusJson(status: NodeStatus | ReplicaStatus): Readonly<Record<string, unknown>> {
  const twins = Object.entries(status.transport).map(([name, value]) => [snakeCase(name), value] as const);
  return { ...status, transport: { ...status.transport, ...Object.fromEntries(twins) } };
}

/** `messages_sent` for `messagesSent`. */
export function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** The status of this node in a space. If it does not host the space, its role is `none` and the rest is second-hand. */
export function spaceStatus({
  node,
  group,
  router,
}: ServedGroup & { readonly router: Router }): Readonly<Record<string, unknown>> {
  if (node.hosts(group)) return statusJson({ ...node.status(group), health: node.health.status() });
  const { term, leader, revision, appliedIndex } = router.viewOf(group);
  const voters = node.whereIs(group).filter((host) => node.servers.some(({ id }) => id === host));
  const none = { voters, outgoing: [], learners: [], learners_next: [], retired: [] };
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

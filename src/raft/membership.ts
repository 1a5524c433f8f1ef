/** Queries on configurations, and the transitions between them. Pure; independent of the log. */
import { assert } from "../lib/assert.ts";
import type { DirectoryNumber, Membership, NodeId, Server } from "./types.ts";

/** The desired voters and learners. A member in neither list is removed permanently. */
export interface MembershipTarget {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** The addresses of new members and of members that have moved. */
  readonly servers: readonly Server[];
}

/** Converts configurations to and from entry payloads. Decoding validates. */
export interface MembershipCodec {
  readonly encode: (membership: Membership) => Uint8Array;
  readonly decode: (payload: Uint8Array) => Membership;
}

/** Creates a group's initial, non-joint configuration. Sorts its inputs. */
export function newMembership(members: {
  readonly voters: readonly NodeId[];
  readonly learners?: readonly NodeId[];
  readonly servers?: readonly Server[];
}): Membership {
  return {
    voters: ascending(members.voters),
    outgoing: [],
    learners: ascending(members.learners ?? []),
    learnersNext: [],
    retired: [],
    servers: (members.servers ?? []).toSorted((a, b) => a.id - b.id),
    directories: [],
  };
}

/** The empty configuration of a joining node, until it receives the log. */
export const noMembership: Membership = newMembership({ voters: [] });

/** Whether decisions need two majorities. */
export function isJoint(membership: Membership): boolean {
  return membership.outgoing.length > 0;
}

/** Whether `id` is a voter in the incoming or the outgoing half. */
export function isVoter({ voters, outgoing }: Membership, id: NodeId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}

/** All voters, of both halves, ascending. */
export function votersOf({ voters, outgoing }: Membership): readonly NodeId[] {
  return outgoing.length === 0 ? voters : union(voters, outgoing);
}

/** All nodes that receive the log, ascending. */
export function membersOf(membership: Membership): readonly NodeId[] {
  return union(votersOf(membership), membership.learners);
}

/** The directory that `id` is bound to; 0 if it is unbound. */
export function directoryOf({ directories }: Membership, id: NodeId): DirectoryNumber {
  for (const binding of directories) if (binding.id === id) return binding.directory;
  return 0;
}

/** Whether both have the same members at the same addresses, ignoring directory bindings. */
export function sameMembers(left: Membership, right: Membership): boolean {
  if (left === right) return true;
  return (
    sameIds(left.voters, right.voters) &&
    sameIds(left.outgoing, right.outgoing) &&
    sameIds(left.learners, right.learners) &&
    sameIds(left.learnersNext, right.learnersNext) &&
    JSON.stringify(left.servers) === JSON.stringify(right.servers)
  );
}

/**
 * The first step from `current` to `target`. If the voters are unchanged, it is the only step. Otherwise the result is
 * joint until {@link leaveJoint} ends it. All voter changes take this path, so only one needs proving.
 */
export function beginChange(current: Membership, target: MembershipTarget): Membership {
  assert(!isJoint(current), "a change began during another one");
  const voters = ascending(target.voters);
  const outgoing = sameIds(voters, current.voters) ? [] : current.voters;
  const learners = ascending(target.learners);
  return buildMembership(current, target.servers, {
    voters,
    outgoing,
    learners: learners.filter((id) => !outgoing.includes(id)),
    learnersNext: learners.filter((id) => outgoing.includes(id)),
  });
}

/** The configuration that follows a joint one. */
export function leaveJoint(joint: Membership): Membership {
  assert(isJoint(joint), "ended a configuration that is not joint");
  const { voters, learners, learnersNext } = joint;
  return buildMembership(joint, [], {
    voters,
    outgoing: [],
    learners: union(learners, learnersNext),
    learnersNext: [],
  });
}

/** The configuration of `members` that follows `before`. Removed members are retired and their addresses dropped. */
function buildMembership(
  before: Membership,
  moved: readonly Server[],
  members: Pick<Membership, "voters" | "outgoing" | "learners" | "learnersNext">,
): Membership {
  const ids = new Set([...members.voters, ...members.outgoing, ...members.learners]);
  const servers = new Map([...before.servers, ...moved].map((server) => [server.id, server]));
  return {
    ...members,
    retired: union(
      before.retired,
      membersOf(before).filter((id) => !ids.has(id)),
    ),
    servers: [...servers.values()].filter(({ id }) => ids.has(id)).sort((a, b) => a.id - b.id),
    directories: before.directories.filter(({ id }) => ids.has(id)),
  };
}

/** Whether two ascending lists hold the same ids. */
export function sameIds(left: readonly NodeId[], right: readonly NodeId[]): boolean {
  return left.length === right.length && left.every((id, position) => id === right[position]);
}

/** The members of both sets, ascending. */
function union(left: readonly NodeId[], right: readonly NodeId[]): readonly NodeId[] {
  return ascending([...new Set([...left, ...right])]);
}

function ascending(ids: readonly NodeId[]): readonly NodeId[] {
  return ids.toSorted((a, b) => a - b);
}

/** The membership changes that clients can request, and their translation for the core. Pure. */
import {
  type Membership,
  type MembershipRejection,
  type MembershipTarget,
  type NodeId,
  type Server,
  membersOf,
} from "../raft/mod.ts";
import type { Rejection } from "./outcomes.ts";

export type MembershipRequest =
  /** Adds a learner. */
  | { readonly kind: "add"; readonly server: Server }
  /** Stores new addresses for a member. */
  | { readonly kind: "move"; readonly server: Server }
  /** Promotes a learner that has caught up. */
  | { readonly kind: "promote"; readonly id: NodeId }
  /** Permanently removes a voter or learner. */
  | { readonly kind: "remove"; readonly id: NodeId }
  /** Replaces all voters at once. Former voters are removed, or become learners with `demote`. Other learners stay. */
  | { readonly kind: "set"; readonly voters: readonly NodeId[]; readonly demote?: boolean };

/** The possible outcomes of a change. */
export type MembershipOutcome =
  /** The change is committed. */
  | { readonly kind: "changed"; readonly before: Membership; readonly after: Membership }
  /** The result of a dry run, or of a promotion that an earlier request has made. */
  | { readonly kind: "planned"; readonly before: Membership; readonly after: Membership }
  | {
      readonly kind: "refused";
      readonly reason: Exclude<MembershipRejection, "notLeader"> | MembershipRequestError["reason"];
      /** The nodes that the reason refers to. */
      readonly nodes: readonly NodeId[];
    }
  | Rejection
  /** The change started, but this node cannot determine its outcome. */
  | { readonly kind: "unknown"; readonly reason: "leadershipLost" | "stopping" };

export interface MembershipRequestError {
  readonly reason: "unknownNode" | "alreadyMember" | "addressTaken";
  readonly nodes: readonly NodeId[];
}

/** The voters and learners that `request` results in. `servers` holds the members' current addresses. */
export function targetOf(
  current: Pick<Membership, "voters" | "learners" | "retired">,
  request: MembershipRequest,
  servers: readonly Server[],
): MembershipTarget | MembershipRequestError {
  const { voters, learners } = current;
  const nonMembers = idsOf(request).filter((id) => !voters.includes(id) && !learners.includes(id));
  switch (request.kind) {
    case "add":
    case "move": {
      const { kind, server } = request;
      if (kind === "add" && nonMembers.length === 0) return { reason: "alreadyMember", nodes: [server.id] };
      if (kind === "move" && nonMembers.length > 0) return { reason: "unknownNode", nodes: nonMembers };
      const conflicting = servers.filter((other) => other.id !== server.id && sharesAddress(other, server));
      if (conflicting.length > 0) return { reason: "addressTaken", nodes: conflicting.map(({ id }) => id) };
      if (kind === "move") return { voters, learners, servers: [server] };
      return { voters, learners: [...learners, server.id], servers: [...servers, server] };
    }
    case "promote":
    case "set": {
      if (nonMembers.length > 0) return { reason: "unknownNode", nodes: nonMembers };
      const wanted = request.kind === "set" ? request.voters : [...new Set([...voters, request.id])];
      const remaining = request.kind === "set" && request.demote === true ? [...voters, ...learners] : learners;
      return { voters: wanted, learners: remaining.filter((id) => !wanted.includes(id)), servers };
    }
    case "remove": {
      if (nonMembers.length > 0 && !current.retired.includes(request.id))
        return { reason: "unknownNode", nodes: nonMembers };
      const isKept = (id: NodeId): boolean => id !== request.id;
      return { voters: voters.filter(isKept), learners: learners.filter(isKept), servers };
    }
  }
}

function idsOf(request: MembershipRequest): readonly NodeId[] {
  if ("server" in request) return [request.server.id];
  return request.kind === "set" ? request.voters : [request.id];
}

function sharesAddress(a: Server, b: Server): boolean {
  return [a.replicate, a.service].some((address) => address === b.replicate || address === b.service);
}

/** The members' addresses. Those from the settings, and those learned since the start, override the log. */
export class AddressBook {
  private readonly relocated = new Map<NodeId, Server>();
  /** Every node heartbeat needs the addresses. */
  private cache: {
    readonly membership: Membership;
    readonly given: readonly Server[];
    readonly servers: readonly Server[];
  } | null = null;

  constructor(private readonly given: readonly Server[]) {}

  of(membership: Membership): readonly Server[] {
    const { cache, given } = this;
    const isSame = cache?.given.length === given.length && given.every((server, at) => server === cache.given[at]);
    if (isSame && cache.membership === membership) return cache.servers;
    const members = membersOf(membership);
    const addresses = new Map(
      [...membership.servers, ...given, ...this.relocated.values()].map((server) => [server.id, server]),
    );
    // A joining node knows no members yet.
    const servers = [...addresses.values()]
      .filter(({ id }) => members.length === 0 || members.includes(id))
      .sort((a, b) => a.id - b.id);
    this.cache = { membership, given: [...given], servers };
    return servers;
  }

  relocate(server: Server): void {
    this.relocated.set(server.id, server);
    this.cache = null;
  }
}

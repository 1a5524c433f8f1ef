/**
 * Removes nodes from the cluster only after every space has stopped depending on them (rule G5).
 *
 * A voter first becomes a learner of `default`. It stays reachable while the spaces follow that change, and it is
 * removed once the leader of every space has confirmed a committed configuration in which it does not vote. All
 * progress is in the logs, so the caller can repeat a request at whichever node leads next.
 */
import { membersOf, type NodeId } from "../../raft/mod.ts";
import type { Clock, HostedGroup, MembershipOutcome, MembershipRequest } from "../../driver/mod.ts";
import { someCommand, type Space } from "../../wire/mod.ts";
import type { SpaceVoters } from "./space_reconciler.ts";
import type { StoreMachine } from "./store_machine.ts";

export interface GuardedChange {
  readonly request: MembershipRequest;
  readonly plan: boolean;
  /** Collects `confirmSpaceVoters` from the nodes that respond. It must not use responses to earlier surveys. */
  readonly collectVoters: (done: (voters: SpaceVoters) => void) => void;
}

/** A space that prevents a removal. */
export interface Blocker {
  readonly space: string;
  /** `pinned`: the directory names the node. `moving`: the node still votes. `unconfirmed`: no leader has responded. */
  readonly reason: "pinned" | "moving" | "unconfirmed";
}

export type GuardedOutcome =
  | MembershipOutcome
  /** The leaving voters are learners now. The caller continues with a `remove` request for each. */
  | (Omit<PlannedOutcome, "kind"> & { readonly kind: "demoted"; readonly leaving: readonly NodeId[] })
  /** Nothing was changed. */
  | { readonly kind: "blocked"; readonly blockers: readonly Blocker[]; readonly leaving: readonly NodeId[] };

type PlannedOutcome = Extract<MembershipOutcome, { kind: "planned" }>;

export interface NodeRemoverPorts {
  readonly clock: Clock;
  readonly zero: HostedGroup<StoreMachine>;
  /** Changes the members of `default` without regard to spaces. Proposes all buffered writes first. */
  readonly change: (request: MembershipRequest, plan: boolean, done: (outcome: MembershipOutcome) => void) => void;
  /** The same after a dry run. The change starts at once, so nothing can invalidate the survey first. */
  readonly changeChecked: (request: MembershipRequest, done: (outcome: MembershipOutcome) => void) => void;
}

/** How often a check looks whether the entries before it have been applied. */
const pollMs = 5;

const interrupted: MembershipOutcome = { kind: "refused", reason: "changing", nodes: [] };

export class NodeRemover {
  /** The function that ends each check in progress. */
  private readonly activeChecks = new Set<(voters: SpaceVoters) => void>();
  /** Counts the directory changes that were accepted during checks. */
  private directoryWrites = 0;

  constructor(private readonly ports: NodeRemoverPorts) {}

  /** Sees every write to `default`: a change of the directory invalidates the checks in progress. */
  onWrite(commands: Uint8Array): void {
    if (this.activeChecks.size > 0 && someCommand(commands, ({ kind }) => kind === "space")) this.directoryWrites++;
  }

  /** Takes the next step of a change of the cluster's members. */
  step(change: GuardedChange, done: (outcome: GuardedOutcome) => void): void {
    const { request, plan } = change;
    if (request.kind !== "remove" && request.kind !== "set") return this.ports.change(request, plan, done);
    this.ports.change(request, true, (planned) => {
      if (planned.kind !== "planned") return done(planned);
      this.check(change, (voters) =>
        voters === null ? done(interrupted) : this.decide(change, planned, voters, done),
      );
    });
  }

  /** Ends the checks in progress. The group must have stopped, so that none of them leads to a change. */
  stop(): void {
    for (const finish of this.activeChecks) finish(new Map());
  }

  /** Surveys the spaces. Null if the leader, the members or the directory may have changed in the meantime. */
  private check({ collectVoters }: GuardedChange, done: (voters: SpaceVoters | null) => void): void {
    const { clock, zero } = this.ports;
    const { raft, machine } = zero.group;
    const { term, log } = raft.view;
    const { lastIndex } = log;
    const { directoryWrites } = this;
    const isValid = (): boolean =>
      !zero.isStopped &&
      raft.hasCommittedAsLeader &&
      raft.view.term === term &&
      log.memberships.changedIndex <= lastIndex &&
      this.directoryWrites === directoryWrites;
    const finish = (voters: SpaceVoters): void => {
      if (this.activeChecks.delete(finish)) done(isValid() ? voters : null);
    };
    const collectVotersWhenApplied = (): void => {
      if (isValid() && machine.appliedIndex < lastIndex) clock.at(clock.now() + pollMs, collectVotersWhenApplied);
      else if (isValid() && machine.store.spaces.list.length > 0) collectVoters(finish);
      else finish(new Map());
    };
    this.activeChecks.add(finish);
    clock.defer(collectVotersWhenApplied); // a dry run may end in the middle of a turn
  }

  private decide(
    { request, plan }: GuardedChange,
    planned: PlannedOutcome,
    voters: SpaceVoters,
    done: (outcome: GuardedOutcome) => void,
  ): void {
    const { before, after } = planned;
    const leaving = membersOf(before).filter((id) => !membersOf(after).includes(id));
    const spaces = leaving.length === 0 ? [] : this.ports.zero.group.machine.store.spaces.list;
    const mustDemote = spaces.length > 0 && leaving.some((id) => before.voters.includes(id));
    const blockers = spaces.flatMap((space): Blocker[] => {
      const reason = dependencyOf(space, voters, leaving);
      const followsDemotion = mustDemote && reason === "moving" && space.voters === null;
      return reason === null || followsDemotion ? [] : [{ space: space.name, reason }];
    });
    if (blockers.length > 0) return done({ kind: "blocked", blockers, leaving });
    if (plan) return done(planned);
    if (!mustDemote) return this.ports.changeChecked(request, done);
    this.ports.changeChecked({ kind: "set", voters: after.voters, demote: true }, (outcome) =>
      done(outcome.kind === "changed" ? { ...planned, kind: "demoted", leaving } : outcome),
    );
  }
}

function dependencyOf(space: Space, confirmed: SpaceVoters, leaving: readonly NodeId[]): Blocker["reason"] | null {
  if (space.voters?.some((id) => leaving.includes(id)) === true) return "pinned";
  const voters = confirmed.get(space.id);
  if (voters === undefined) return "unconfirmed";
  return voters.some((id) => leaving.includes(id)) ? "moving" : null;
}

/**
 * What an accepted loss does with one space in which a stopped node waits (rule P19). The floor is lowered to the newest log
 * that is known, and the running node raises it again if it finds a newer one. Does no I/O, so that the simulator can run it.
 */
import type { CommitFloor, GroupId, NodeId, Term } from "../raft/mod.ts";
import { isUpToDate, majority, nextEpoch } from "../raft/mod.ts";
import { type Acknowledgement, lastTermOf, type NotedGroup } from "../storage/mod.ts";
import { newestOf, type OtherReplica } from "./repair_plan.ts";

export interface Waiting {
  /** Empty if the node has lost the whole space. */
  readonly own: NotedGroup;
  /** The floor with which the node would start. */
  readonly floor: CommitFloor;
}

export interface LossFacts extends Waiting {
  readonly id: NodeId;
  /** The replicas that respond, including learners and those that wait themselves. */
  readonly others: readonly OtherReplica[];
  /** The logs of waiting nodes, as any node that responds has seen them. This command may have stopped those nodes. */
  readonly seen?: readonly Pick<OtherReplica, "id" | "last">[];
  readonly wallTimeMs: number;
}

/** The state with which the node starts. It has no free vote in `term`. */
export interface LossPlan {
  /**
   * - `refilled`: the other voters can elect a leader that lacks nothing, so the floor stays.
   * - `accepted`: the floor is lowered, and the space begins an epoch.
   * - `repeated`: an earlier run has given up as much.
   */
  readonly kind: "refilled" | "accepted" | "repeated";
  readonly term: Term;
  readonly floor: CommitFloor;
  /** The node with the newest log. */
  readonly holder: NodeId;
  readonly lastIndex: number;
}

/** The logs that have a floor, or get one with `newNotes`. A floor without a term is one that every log has reached. */
export function floorsAtStart(
  logs: readonly NotedGroup[],
  newNotes: ReadonlyMap<GroupId, Pick<Acknowledgement, "floor">>,
): readonly Waiting[] {
  return logs.flatMap((own) => {
    const floor = (newNotes.get(own.group) ?? own.note)?.floor ?? null;
    return floor === null || (floor.epoch ?? floor.term) === 0 ? [] : { own, floor };
  });
}

export function planLoss(facts: LossFacts): LossPlan {
  const { id, own, floor, others, seen = [], wallTimeMs } = facts;
  // A second run gives up the log of a node that has not returned.
  const stopped = seen.filter(
    (log) => floor.epoch === undefined && ![{ id }, ...others].some((node) => node.id === log.id),
  );
  const { id: holder, last } = [{ id, last: own.last }, ...others, ...stopped].reduce((newest, log) =>
    isUpToDate(newest.last, log.last) ? newest : log,
  );
  const unchanged = { term: lastTermOf(own), floor, holder, lastIndex: last.index };
  if (canBeRefilled(facts)) return { ...unchanged, kind: "refilled" };
  if (floor.epoch !== undefined && isUpToDate(last, floor)) return { ...unchanged, kind: "repeated" };
  // A leader that lacks one of this node's writes needs its vote, and so has at least its term.
  const epoch = nextEpoch({ wallTimeMs, above: lastTermOf(own) });
  return { ...unchanged, kind: "accepted", term: epoch, floor: { ...floor, ...last, epoch } };
}

function canBeRefilled({ floor, others }: LossFacts): boolean {
  const intact = others.filter(({ isWaiting }) => !isWaiting);
  if (intact.some(({ id, last }) => id === floor.partner && last.index >= floor.index && floor.epoch === undefined))
    return true;
  const { voters = [], outgoing = [] } = newestOf(others)?.members ?? {};
  const hasMajority = (half: readonly NodeId[]): boolean =>
    intact.filter(({ id }) => half.includes(id)).length >= majority(half.length);
  return voters.length > 0 && hasMajority(voters) && (outgoing.length === 0 || hasMajority(outgoing));
}

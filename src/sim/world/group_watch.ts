/** Checks the invariants of one group of one incarnation after each turn, locally and against the other nodes. */
import {
  checkState,
  checkStep,
  type EntryId,
  type Membership,
  type RaftState,
  type Snapshot,
  snapshotOf,
} from "../../raft/mod.ts";
import type { Safety } from "../checks/safety.ts";

export class GroupWatch {
  /** The state at the end of the last turn, if there was one. */
  private before: Snapshot | null = null;
  private commitSeen = 0;
  /** The configuration and the bounds of the log at the last check. */
  private looked: { readonly membership: Membership; readonly first: number; readonly last: EntryId } | null = null;

  constructor(private readonly safety: Safety) {}

  afterTurn(state: Readonly<RaftState>): void {
    checkState(state);
    if (this.before !== null) checkStep(this.before, state);
    this.before = snapshotOf(state);
    this.observe(state);
    this.safety.onLeading(state);
    this.checkConfiguration(state);
  }

  /** Checks only if the configuration, the log's first index or its last term has changed, or the log has shrunk. */
  private checkConfiguration(state: Readonly<RaftState>): void {
    const { membership, log } = state;
    const { looked } = this;
    const { last, firstIndex: first } = log;
    this.looked = { membership, first, last };
    const isSame =
      looked?.membership === membership &&
      looked.first === first &&
      looked.last.term === last.term &&
      looked.last.index <= last.index;
    if (!isSame) this.safety.configurations.checkActing(state);
  }

  /**
   * Checks leadership and the commit index against the run's records. Called as often as possible, because the disks
   * must be correct at that very moment (I7), and because the power may fail in the middle of a turn.
   */
  observe(state: Readonly<RaftState>): void {
    if (state.role.kind === "leader") this.safety.onLeader(state);
    if (state.log.commitIndex === this.commitSeen) return;
    this.safety.onCommit(state, this.commitSeen);
    this.commitSeen = state.log.commitIndex;
  }
}

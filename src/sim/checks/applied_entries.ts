/** Checks that every incarnation of every node applies the same entries and reaches the same states (rule I5). */
import type { Entry, Index, Term } from "../../raft/mod.ts";
import { check } from "../run/violation.ts";

/** The entry that every node must apply at one index, and the resulting state. */
interface AppliedEntry {
  readonly term: Term;
  readonly checksum: number;
  readonly stateHash: string;
}

export class AppliedEntries {
  /** `applied[i]` is entry i + 1. */
  private readonly applied: AppliedEntry[] = [];

  /** `commitIndex` returns the highest index that any node ever knew to be committed. */
  constructor(private readonly commitIndex: () => Index) {}

  /**
   * I5: every incarnation of every node applies the same entries in the same order, without gaps, and reaches the same
   * state.
   */
  onApplied(entry: Pick<Entry, "index" | "term" | "checksum">, stateHash: string): void {
    const { index, term, checksum } = entry;
    check(index <= this.commitIndex(), "I5", () => `${index}@${term} was applied before it was committed`);
    const known = this.applied[index - 1];
    if (known === undefined) {
      check(
        index === this.applied.length + 1,
        "I5",
        () => `${index}@${term} was applied and no node applied the one before`,
      );
      this.applied.push({ term, checksum, stateHash });
      return;
    }
    check(
      known.term === term && known.checksum === checksum,
      "I5",
      () => `two nodes applied different entries ${index}`,
    );
    check(known.stateHash === stateHash, "C5", () => `the states after entry ${index} differ`);
  }

  /** See {@link Safety.giveUpAfter}. */
  giveUpAfter(index: Index): void {
    this.applied.splice(index);
  }

  /** S7: a state restored from an image equals the state that the entries produce. */
  onRestored(index: Index, stateHash: string): void {
    const known = this.applied[index - 1];
    check(known !== undefined, "S1", () => `a snapshot of ${index}, which no node has applied`);
    check(
      known.stateHash === stateHash,
      "S7",
      () => `the snapshot of ${index} differs from the state that its entries produce`,
    );
  }
}

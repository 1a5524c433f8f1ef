/** A state machine for tests that records every command, so that losses, duplicates and reordering are visible. */
import { RejectedError } from "../../src/raft_library.ts";

export class Journal {
  lines: string[] = [];

  validate(line: string): void {
    if (line === "") throw new Error("The line is empty");
  }

  apply(line: string): number {
    if (line === "reject") throw new RejectedError("Not this line");
    if (line === "crash") throw new TypeError("a bug");
    return this.lines.push(line);
  }

  query(from = 0): string[] {
    if (from < 0) throw new RangeError("negative");
    return from === 0 ? this.lines : this.lines.slice(from);
  }

  *snapshot(): IterableIterator<string> {
    yield* this.lines;
  }

  restore(lines: IterableIterator<string>): void {
    this.lines = [...lines];
  }
}

export class StableJournal extends Journal {
  readonly stableSnapshots = true;

  override *snapshot(): IterableIterator<string> {
    yield* this.lines.slice();
  }
}

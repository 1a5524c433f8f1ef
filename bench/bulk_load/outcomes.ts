/** Counts the outcomes of calls by kind and error text, and tells wrong responses from failed calls. */
import { messageOf } from "./retry.ts";

/** A response that contradicts the data. Unlike a rejection or a timeout, it fails the run. */
export class WrongResponse extends Error {}

export interface Tally {
  succeeded: number;
  failed: number;
  wrong: number;
  readonly errors: Map<string, number>;
}

export class Outcomes {
  readonly byKind = new Map<string, Tally>();

  /** Resolves with whether `work` succeeded. */
  async record(kind: string, work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      this.tallyOf(kind).succeeded++;
      return true;
    } catch (error) {
      const tally = this.tallyOf(kind);
      const isWrong = error instanceof WrongResponse;
      const text = isWrong ? `WRONG: ${error.message}` : errorClassOf(messageOf(error));
      tally[isWrong ? "wrong" : "failed"]++;
      tally.errors.set(text, (tally.errors.get(text) ?? 0) + 1);
      return false;
    }
  }

  tallyOf(kind: string): Tally {
    const tally = this.byKind.get(kind) ?? { succeeded: 0, failed: 0, wrong: 0, errors: new Map() };
    this.byKind.set(kind, tally);
    return tally;
  }
}

/** Replaces the numbers after a leading status, so that errors with the same cause are counted together. */
export function errorClassOf(message: string): string {
  return message
    .replaceAll(/(?<!^\d*)\d+([.,:]\d+)*/g, "N")
    .replaceAll(/\s+/g, " ")
    .slice(0, 160);
}

export function expectEqual(what: string, actual: unknown, expected: number | string | boolean): void {
  if (actual !== expected) throw new WrongResponse(`${what} is ${String(actual)}, not ${expected}`);
}

/** Checks the number of values and the length of each. An undefined length is a missing value. */
export function expectValues(
  lengths: readonly (number | undefined)[],
  { count, valueBytes }: { readonly count: number; readonly valueBytes: number },
): void {
  expectEqual("the number of values", lengths.length, count);
  for (const length of lengths) expectEqual("the length of a value", length, valueBytes);
}

/** What a deliberate bug is: texts to be replaced in a copy of the sources. Nothing of it is ever run in place. */
import type { FaultName } from "../../src/sim/mod.ts";

/** One replacement. `find` must stand in the file exactly once. */
export interface Edit {
  /** From the root of the repository. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export interface Mutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** Whether it is in a layer that only whole nodes run. */
  readonly isWhole?: boolean;
  /** The only faults of its runs. They shorten the search for a bug that needs them. */
  readonly faults?: readonly FaultName[];
  /** The test that must detect the bug, in place of the simulator. */
  readonly scenario?: Scenario;
}

export interface Scenario {
  readonly file: string;
  /** A part of the title of exactly one test in the file. */
  readonly title: string;
  /** Variables for the test, such as the seeds of a generated test. */
  readonly env?: Readonly<Record<string, string>>;
}

/** A bug of this name: all of the edits together. */
export function mutant(name: string, ...edits: readonly Edit[]): Mutant {
  return { name, edits };
}

/** A bug that only `proa sim --whole` runs. */
export function wholeMutant(name: string, ...edits: readonly Edit[]): Mutant {
  return { name, edits, isWhole: true };
}

/** How often `edit.find` stands in `text`. */
export function occurrences(edit: Edit, text: string): number {
  return text.split(edit.find).length - 1;
}

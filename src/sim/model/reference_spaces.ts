/** The space directory according to the log: an independent model of src/store/spaces.ts. */
import type { Index } from "../../raft/mod.ts";
import type { Space, SpaceChange } from "../../wire/mod.ts";
import { check } from "../run/violation.ts";

export class ReferenceSpaces {
  private readonly names = new Map<number, string>();
  private made = 0;
  /** The directory from each index on, newest last. */
  private readonly directories: { readonly index: Index; readonly text: string }[] = [];

  change(change: SpaceChange, index: Index): void {
    const { names } = this;
    if (change.kind === "remove") names.delete(change.id);
    else if (change.kind === "create" && ![...names.values()].includes(change.name))
      names.set(++this.made, change.name);
    this.directories.push({ index, text: textOf(names) });
  }

  /** C5: checks the list of a node that has applied up to `index`. */
  checkList(index: Index, list: readonly Space[]): void {
    if (list.length === 0 && this.made === 0) return;
    const expected = this.directories.findLast((directory) => directory.index <= index)?.text ?? "";
    const told = textOf(list.map(({ id, name }) => [id, name] as const));
    check(told === expected, "C5", () => `the spaces at ${index} are "${told}", not "${expected}" (C5)`);
  }
}

function textOf(spaces: Iterable<readonly [number, string]>): string {
  return Array.from(spaces, ([id, name]) => `${id}:${name}`).join(" ");
}

/** Selects the oldest or newest keys of a range in one pass, and holds no more keys than it returns. */
import type { CreatedQuery } from "../wire/mod.ts";
import type { Creation, CreationBounds } from "./creation_order.ts";
import type { KeyNumber } from "./memory/mod.ts";

export class FirstCreations {
  /** The number of all added keys, and of those within the bounds. */
  count = 0;
  matches = 0;
  readonly first: Creation[] = [];

  /** With a limit of 0, the keys are only counted. */
  constructor(private readonly selection: CreationBounds & Pick<CreatedQuery, "order" | "limit">) {}

  /** Keys must be added in key order, so that a key follows the lower keys of its revision. */
  add(key: KeyNumber, created: number): void {
    const { first } = this;
    const { createdMin, createdMax, order, limit } = this.selection;
    this.count++;
    if (created < createdMin || created > createdMax) return;
    this.matches++;
    const sign = order === "oldest" ? 1 : -1;
    let position = first.length;
    while (position > 0 && sign * (created - (first[position - 1]?.created ?? 0)) < 0) position--;
    if (position === limit) return;
    first.splice(position, 0, { created, key });
    if (first.length > limit) first.pop();
  }
}

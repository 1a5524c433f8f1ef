/**
 * Limits what an input expands to, before the keys are built. Aliases and links repeat values, and each key repeats the
 * names above it, so a small input can stand for gigabytes.
 */
import { expandedBytesMax } from "../../src/lib/documents/flatten.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { commandHardLimits, scanCostMax } from "../../src/wire/limits.ts";

/** The text of documents, which are parsed as a whole. Bytes. */
export const documentBytesMax = 32 * 1024 * 1024;

const limits = {
  text: [documentBytesMax, "bytes of text"],
  bytes: [expandedBytesMax, "bytes of keys and values"],
  /** An apply records them in one request, so it could never use more. */
  nullNames: [16 * 1024 * 1024, "bytes in the names of nulls"],
  /** What aliases or links add to the input. Each entry takes about a kilobyte until it is written. */
  entries: [500_000, "additional entries"],
  /** The files that links repeat. They are not all in memory at once. */
  linkedBytes: [4 * 1024 ** 3, "bytes in linked files"],
  /** The comparison of an apply can visit no more. */
  keys: [scanCostMax, "keys"],
} as const;

type Limit = keyof typeof limits;

/** What one input has used of each limit. The layers of an apply share one budget. */
export class Budget {
  private readonly spent = new Map<Limit, number>();

  /** Throws TOO_LARGE unless `amount` is left. */
  check(limit: Limit, amount: number): void {
    const [max, unit] = limits[limit];
    if ((this.spent.get(limit) ?? 0) + amount > max) throw tooLarge(`${max} ${unit}`);
  }

  /** Throws TOO_LARGE. */
  spend(limit: Limit, amount: number): void {
    this.check(limit, amount);
    this.spent.set(limit, (this.spent.get(limit) ?? 0) + Math.max(0, amount));
  }
}

/** A list becomes one value, so no node would accept a larger list. Throws TOO_LARGE. */
export function checkListBytes(bytes: number): void {
  if (bytes > commandHardLimits.valueBytesMax) throw tooLarge(`${commandHardLimits.valueBytesMax} bytes in one list`);
}

function tooLarge(limit: string): ProaError {
  return new ProaError("TOO_LARGE", `Cannot import the input: it expands to more than ${limit}`, {
    hint: "all layers count together, an alias or a link counts as a copy, and a key repeats the names above it; split the input, or import JSON lines or CSV",
  });
}

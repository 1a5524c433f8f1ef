/**
 * Corrects readings that raise no issue. A schema with a fallback value or a coercion accepts a reading of the wrong type,
 * and only its output shows that. So a reading that the output lacks is replaced by a reading that the output then has.
 */
import { typeName } from "../../arguments.ts";
import { alternativesOf, type Choices, choicesOf, choose, combinationsOf } from "./choices.ts";
import type { Outcome } from "./findings.ts";
import { isKept, outputOf, type Part, partsBelow, type Reading } from "./parts.ts";

/** A valid object can take this many additional validations if its schema drops keys, so the number is small. */
const roundsMax = 24;

/** `first` is the output for the current readings, and `attempt` validates them. Returns the corrected output. */
export async function outputWithoutFallbacks<Output>(
  root: Part,
  first: Output,
  attempt: () => Promise<Outcome<Output>>,
): Promise<Output> {
  let output = first;
  let roundsLeft = roundsMax;
  const rejected = new Set<Part>();
  const ignored = (): readonly Part[] =>
    partsBelow(root).filter((part) => part.readings.length > 1 && part.jsonPath !== null && !isKept(part, output));

  /** Adopts the choices that raise no issue and that reach the output. */
  const adopt = async (choices: Choices): Promise<void> => {
    if (choices.size === 0 || roundsLeft-- <= 0) return;
    const original = choicesOf(choices.keys());
    choose(choices);
    const outcome = await attempt();
    const named = outcome.ok ? [] : outcome.findings.map(({ part }) => part);
    for (const part of named) rejected.add(part);
    const failed = new Set([...new Set(named)].flatMap((part) => [part, ...partsBelow(part)]));
    const isUseful = outcome.ok ? reachesOutput({ before: output, after: outcome.value }) : () => true;
    const kept = [...choices].filter(([part]) => !failed.has(part) && isUseful(part));
    if (outcome.ok && kept.length === choices.size) output = outcome.value;
    else choose(original);
    if (kept.length < choices.size) await adopt(new Map(kept));
  };

  await adopt(otherReadings(ignored(), ({ isRare }) => !isRare));
  await adopt(otherReadings(ignored(), ({ value }) => typeof value === "bigint" || value instanceof Date));
  // The fallback of a whole folder ignores all of its members until each has the right reading. Declared types ensure that.
  if (root.declared.types() !== null) return output;
  const candidates = ignored().filter((part) => !rejected.has(part) && alternativesOf(part).length > 0);
  for (const choices of combinationsOf(candidates)) {
    if (roundsLeft <= 0) break;
    if (!choices.keys().some((part) => isKept(part, output))) await adopt(choices);
  }
  return output;
}

function otherReadings(parts: readonly Part[], isWanted: (reading: Reading) => boolean): Choices {
  const choices = new Map<Part, Reading>();
  for (const part of parts)
    for (const reading of part.readings) if (reading !== part.chosen && isWanted(reading)) choices.set(part, reading);
  return choices;
}

/** Tests the chosen reading of a part. A transform may have moved it, so a value that is new anywhere also counts. */
function reachesOutput({ before, after }: Record<"before" | "after", unknown>): (part: Part) => boolean {
  const oldValues = valuesIn(before);
  const newValues = valuesIn(after);
  return (part) => {
    if (outputOf(part, after) !== undefined) return isKept(part, after);
    return newValues.has(part.chosen.value) && !oldValues.has(part.chosen.value);
  };
}

/** The output and all values inside it, including the names in a map. */
export function valuesIn(output: unknown): ReadonlySet<unknown> {
  const values = new Set([output]);
  for (const value of values) {
    const hasMembers = Array.isArray(value) || typeName(value) === "object";
    if (hasMembers) for (const member of Object.values(value as object)) values.add(member);
    if (value instanceof Map || value instanceof Set) for (const member of value) values.add(member);
  }
  return values;
}

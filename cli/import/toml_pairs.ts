/** Reads TOML. Numbers are normalized, and dates keep their precision. */
import { parse, TomlError } from "smol-toml";
import type { Budget } from "./expanded_size.ts";
import { badLine } from "./pair.ts";
import { checkDepth, flatten, Literal, type FlatDocument } from "./tree.ts";
import { linesOfKeys } from "../config/toml_lines.ts";
import { isRecord } from "../../src/lib/text/json.ts";
import { tomlProblemOf } from "../../src/runtime/library_errors.ts";

/** Throws USAGE. */
export function readToml(text: string, budget?: Budget): FlatDocument {
  const lineOf = (key: string): number =>
    [...linesOfKeys(text)].findLast(([path]) => path.replaceAll(".", "/") === key.replaceAll(".", "/"))?.[1] ?? 0;
  try {
    const spellings = spellingsOfTimes(text).values();
    return flatten(withLiterals(parse(text, { integersAsBigInt: true }), spellings), { first: 1, lineOf }, budget);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw badLine(
      error.line,
      `it is not TOML: ${tomlProblemOf(error)}`,
      "if the file is not TOML, name its format with --from",
    );
  }
}

const fractionalTime = /(?:\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d\.\d+(?:Z|[+-]\d\d:\d\d)?/gi;

/**
 * For each date and time, in the order of the parsed document: its text if it is finer than a millisecond, or else null. The
 * parser keeps no text, so a copy is parsed in which each fraction is the number of its spelling. That parse uses Temporal, which
 * also rejects February 30. Throws a TomlError.
 */
function spellingsOfTimes(text: string): readonly (string | null)[] {
  if (!/\d\d:\d\d|\d{4}-\d\d-\d\d/.test(text)) return [];
  const numbers = new Map([["", 0]]);
  const numbered = (time: string): string =>
    time.replace(/(?<=\.)\d+/, String(numbers.getOrInsert(time, numbers.size)).padStart(9, "0"));
  // Temporal would turn a leap second into second 59. Second 99 fails only in a time, and not in a string or a comment.
  const marked = text.replace(fractionalTime, numbered).replace(/(?<=\d\d:\d\d:)60/g, "99");
  const spellings = [...numbers.keys()].map((time) => (/\.\d{4}/.test(time) ? time : null));
  const timesIn = (value: unknown, depth: number): readonly (string | null)[] => {
    checkDepth(depth);
    if (value instanceof Temporal.PlainDate) return [null];
    if (
      value instanceof Temporal.ZonedDateTime ||
      value instanceof Temporal.PlainDateTime ||
      value instanceof Temporal.PlainTime
    )
      return [spellings[value.millisecond * 1e6 + value.microsecond * 1e3 + value.nanosecond] ?? null];
    return typeof value === "object" ? Object.values(value ?? {}).flatMap((member) => timesIn(member, depth + 1)) : [];
  };
  return timesIn(parse(marked, { integersAsBigInt: true, useLegacyDate: false }), 0);
}

function withLiterals(value: unknown, spellings: Iterator<string | null, undefined>, depth = 0): unknown {
  checkDepth(depth);
  if (value instanceof Date)
    return new Literal(spellings.next().value ?? value.toISOString().replace(".000", ""), "text");
  if (typeof value === "bigint") return new Literal(String(value), "number");
  if (typeof value === "number")
    return new Literal(
      String(value)
        .replace(/^-?\d+$/, "$&.0")
        .replace("Infinity", "inf")
        .toLowerCase(),
      "number",
    );
  if (Array.isArray(value)) return value.map((element) => withLiterals(element, spellings, depth + 1));
  return isRecord(value)
    ? new Map(Object.entries(value).map(([name, member]) => [name, withLiterals(member, spellings, depth + 1)]))
    : value;
}

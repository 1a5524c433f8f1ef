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
    // Temporal would turn a leap second into second 59. Second 99 fails only in a time, and not in a string or a comment.
    const marked = text.replace(/(?<=\d\d:\d\d:)60/g, "99");
    if (marked !== text) parse(marked, { integersAsBigInt: true, useLegacyDate: false });
    const document = parse(text, { integersAsBigInt: true, useLegacyDate: false });
    return flatten(withLiterals(document), { first: 1, lineOf }, budget);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw badLine(
      error.line,
      `it is not TOML: ${tomlProblemOf(error)}`,
      "if the file is not TOML, name its format with --from",
    );
  }
}

function withLiterals(value: unknown, depth = 0): unknown {
  checkDepth(depth);
  if (value instanceof Temporal.PlainDate) return new Literal(value.toString(), "text");
  if (
    value instanceof Temporal.ZonedDateTime ||
    value instanceof Temporal.PlainDateTime ||
    value instanceof Temporal.PlainTime
  )
    return new Literal(timeText(value), "text");
  if (typeof value === "bigint") return new Literal(String(value), "number");
  if (typeof value === "number")
    return new Literal(
      String(value)
        .replace(/^-?\d+$/, "$&.0")
        .replace("Infinity", "inf")
        .toLowerCase(),
      "number",
    );
  if (Array.isArray(value)) return value.map((element) => withLiterals(element, depth + 1));
  return isRecord(value)
    ? new Map(Object.entries(value).map(([name, member]) => [name, withLiterals(member, depth + 1)]))
    : value;
}

/** RFC 3339, with `Z` for UTC, and with at least milliseconds if the time has a fraction. */
function timeText(time: Temporal.ZonedDateTime | Temporal.PlainDateTime | Temporal.PlainTime): string {
  return time
    .toString({ fractionalSecondDigits: 9, timeZoneName: "never" })
    .replace(/(?<=\.\d{3,})0+\b/, "")
    .replace(/\.000\b/, "")
    .replace("+00:00", "Z");
}

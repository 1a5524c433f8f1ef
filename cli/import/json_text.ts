/** Parses one JSON value of an import, and converts its members to text. Numbers keep their digits. */
import type { Budget } from "./expanded_size.ts";
import { LeaseMarks } from "./lease_marks.ts";
import { badLine } from "./pair.ts";
import { type FlatDocument, flatten, Literal } from "./tree.ts";
import { repeatedName, strictJson, syntaxErrorOf, visitNames } from "../input/json_positions.ts";
import { isRecord, readJsonText } from "../../src/lib/text/json.ts";

export interface ParsedJson {
  readonly value: unknown;
  /** Strict JSON: comments and trailing commas are removed. */
  readonly text: string;
}

/** Parses strict JSON that begins on `firstLine`; null for any other syntax. Throws USAGE. */
export function parseStrict(text: string, firstLine: number): ParsedJson | null {
  const result = readJsonText(text);
  if (!result.ok && result.cause === "syntax") return null;
  if (!result.ok) throw badLine(firstLine, result.reason);
  const repeated = repeatedName(text, result.value);
  if (repeated !== null) throw badLine(firstLine + repeated.line, repeated.reason, "remove one of them");
  return { value: result.value, text };
}

/** Parses JSON with comments and trailing commas. Slower than {@link parseStrict}. Throws USAGE. */
export function parseWithComments(text: string, firstLine: number): ParsedJson {
  const mistake = syntaxErrorOf(text);
  if (mistake !== null) throw badLine(firstLine + mistake.line, mistake.reason);
  const parsed = parseStrict(strictJson(text), firstLine);
  if (parsed === null) throw badLine(firstLine, "it is not JSON");
  return parsed;
}

/** Makes a key of each nested value of strict JSON that begins on `firstLine`. Throws USAGE and TOO_LARGE. */
export function readNestedJson({ value, text }: ParsedJson, firstLine: number, budget?: Budget): FlatDocument {
  const lineOf = (key: string): number => {
    let found = 0;
    visitNames(text, (name) => {
      if (name.key() === key) found = firstLine + name.line;
    });
    return found;
  };
  const first = firstLine - 1 + text.slice(0, text.search(/\S/)).split("\n").length;
  const isText = isRecord(value) && Object.values(value).every((member) => typeof member === "string");
  const document = flatten(isText ? value : parseKeepingDigits(text), { first, lineOf }, budget);
  return { ...document, pairs: document.pairs.map(new LeaseMarks().readJson(text).apply) };
}

/** Parses valid JSON, with each number as a {@link Literal}. */
export function parseKeepingDigits(text: string): unknown {
  return JSON.parse(text, keepDigits);
}

function keepDigits(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  return typeof value === "number" ? new Literal(context?.source ?? String(value), "number") : value;
}

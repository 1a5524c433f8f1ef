/** Parses one JSON value of an import, and converts its members to text. Numbers keep their digits. */
import { badLine } from "./pair.ts";
import { Literal, valueText } from "./tree.ts";
import { findDuplicateKey, readJsonText, stringEnd } from "../../src/lib/json.ts";

export interface ParsedJson {
  readonly value: unknown;
  /** Strict JSON: comments and trailing commas are removed. */
  readonly text: string;
}

/** The name of a member of an object. */
export interface MemberName {
  /** The names from the top-level object down to this member. Valid until the next name is read. */
  readonly path: readonly string[];
  readonly line: number;
  /** Whether the same object has this name already. */
  readonly isRepeated: boolean;
}

/** Parses strict JSON that begins on `firstLine`; null for any other syntax. Throws USAGE. */
export function parseStrict(text: string, firstLine: number): ParsedJson | null {
  const result = readJsonText(text);
  if (!result.ok && result.cause === "syntax") return null;
  if (!result.ok) throw badLine(firstLine, result.reason);
  // The parser would silently keep the last of two members with the same name.
  if (findDuplicateKey(text) === null) return { value: result.value, text };
  for (const { path, line, isRepeated } of namesIn(text, firstLine)) {
    if (isRepeated)
      throw badLine(line, `it has the name ${JSON.stringify(path.at(-1))} twice in one object`, "remove one of them");
  }
  return { value: result.value, text };
}

/** Parses JSON with comments and trailing commas. Slower than {@link parseStrict}. Throws USAGE. */
export async function parseWithComments(text: string, firstLine: number): Promise<ParsedJson> {
  const { strictJson } = await import("./json_comments.ts");
  const parsed = parseStrict(strictJson(text, firstLine), firstLine);
  if (parsed === null) throw badLine(firstLine, "it is not JSON");
  return parsed;
}

/** All member names of valid JSON, in order. `JSON.parse` reports no positions. */
export function* namesIn(text: string, firstLine: number): Generator<MemberName, void, void> {
  const objects: Set<string>[] = [];
  const path: string[] = [];
  let [line, stringLine, stringStart, stringStop] = [firstLine, 0, 0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === "\n") line++;
    else if (character === "{") objects.push(new Set());
    else if (character === "}") objects.pop();
    else if (character === '"') {
      [stringLine, stringStart] = [line, at];
      at = stringEnd(text, at);
      stringStop = at + 1;
    } else if (character === ":") {
      const name = String(JSON.parse(text.slice(stringStart, stringStop)));
      path.splice(objects.length - 1, path.length, name);
      yield { path, line: stringLine, isRepeated: objects.at(-1)?.has(name) === true };
      objects.at(-1)?.add(name);
    }
  }
}

/** The members of a valid JSON object: strings unchanged, null as null, anything else as JSON. */
export function readTextOfJson(text: string): Readonly<Record<string, string | null>> {
  const value = parseKeepingDigits(text);
  const members = typeof value === "object" && value !== null ? Object.entries(value) : [];
  return Object.fromEntries(
    members.map(([name, member]: [string, unknown]) => [name, member === null ? null : valueText(member)]),
  );
}

/** Parses valid JSON, with each number as a {@link Literal}. */
export function parseKeepingDigits(text: string): unknown {
  return JSON.parse(text, keepDigits);
}

function keepDigits(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  return typeof value === "number" ? new Literal(context?.source ?? String(value)) : value;
}

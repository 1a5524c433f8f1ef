/**
 * Converts the members of a JSON object to text: strings unchanged, anything else as JSON, with numbers at full
 * precision.
 */
import { decodeText } from "../../src/lib/text_encoding.ts";
import { Literal, valueText } from "./tree.ts";

/** The members of the object in `bytes`, which has already been validated. Null stays null. */
export function readTextOfJson(bytes: Uint8Array): Readonly<Record<string, string | null>> {
  const decoded = decodeText(bytes);
  const value = parseKeepingDigits(decoded.ok ? decoded.text : "{}");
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

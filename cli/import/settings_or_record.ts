/** Distinguishes a record from settings that include one named `key`, if the input is a single JSON object. */
import { isKnownField } from "./pair.ts";
import { nearest } from "../../src/lib/suggestion.ts";

/** The only object of an input. */
export interface LoneObject {
  readonly value: Readonly<Record<string, unknown>>;
  readonly text: string;
  readonly file: string;
}

/** Fields that only records have, in any case and with or without underscores. */
const recordOnly = /^(?:(?:key|value)_?b64|if_?(?:absent|rev)|(?:create|mod)_?revision|(?:lock|create|modify)index)$/i;
/** What a writer may call the value or the expiry of a record. */
const misnamed = /^(?:v|val|vaule|vlaue|valeu|avlue|ttl_?(?:ms|s|sec|seconds)|expires?|expiry)$/i;

/** Whether an object that is not a valid record clearly holds settings, and is not a mistyped record. */
export function holdsSettings({ value, text, file }: LoneObject): boolean {
  const names = Object.keys(value).map((name) => name.toLowerCase());
  if (!names.includes("key") || isSurelyRecord({ value, text, file })) return false;
  const others = names.filter((name) => !isKnownField(name) && name !== "flags");
  const missing = ["value", "ttl", "if_absent", "if_rev"].filter((field) => !names.includes(field));
  const isTypo = (name: string): boolean => misnamed.test(name) || nearest(name, missing, 1) !== null;
  // Among many settings, a name such as `values` is no evidence of a record.
  if (others.length <= 2 && others.some(isTypo)) return false;
  const isJsonFile = /\.jsonc?$/i.test(file);
  if (names.includes("value")) return others.length >= (isJsonFile && text.includes("\n") ? 1 : 2);
  return isJsonFile || others.some((name) => name !== "data" && name !== "content");
}

/** Whether a valid record may also be meant as settings. One piped line with a key and a value is the usual record. */
export function mayHoldSettings(object: LoneObject): boolean {
  const { value, text, file } = object;
  if (!("key" in value) || isSurelyRecord(object)) return false;
  const isUsual = typeof value["value"] === "string" && !("version" in value);
  return !isUsual || file !== "-" || text.includes("\n");
}

function isSurelyRecord({ value, file }: LoneObject): boolean {
  return (
    /\.(?:jsonl|ndjson)$/i.test(file) ||
    ["put", "get", "del"].some((op) => op === value["op"]) ||
    (typeof value["flags"] === "number" && "value" in value) ||
    Object.keys(value).some((name) => recordOnly.test(name))
  );
}

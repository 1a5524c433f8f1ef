/** Builds the commands that the hints of `proa kv` suggest, so that they can be pasted. */
import type { KeyEncoding } from "../../input/key_encoding.ts";
import { escapeText } from "../../output/escape.ts";
import { percentEncode, utf8Text } from "../../../src/lib/key_text.ts";
import { proa, type SuggestedCommand } from "../../../src/lib/errors.ts";

/** A key or a range, as it was typed. */
export interface TypedKeys {
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
  readonly keyEncoding?: KeyEncoding;
}

/** The command line of a subcommand for `keys`. `values` are the arguments after the key. */
export function kvCommand(
  subcommand: string,
  { key, prefix, start, end, keyEncoding = "text" }: TypedKeys,
  options: readonly (string | number)[] = [],
  values: readonly string[] = [],
): SuggestedCommand {
  const range = Object.entries({ prefix, start, end }).flatMap(([name, text]) => {
    if (text === undefined) return [];
    return text.startsWith("-") ? [`--${name}=${text}`] : [`--${name}`, text];
  });
  const flags = [...range, ...options.map(String), ...(keyEncoding === "text" ? [] : ["--key-encoding", keyEncoding])];
  const args = key === undefined ? [] : [key, ...values];
  const words = key?.startsWith("-") === true ? [...flags, "--", ...args] : [...args, ...flags];
  return proa`kv ${subcommand} ${words.map(escapeControls)}`;
}

/** The prefix that a user probably meant by the key `app/` or `app/*`, or by the prefix `app/*`; otherwise null. */
export function meantPrefix({ key, prefix = "", keyEncoding = "text" }: TypedKeys): string | null {
  if (key === undefined) return prefixOfPattern(prefix);
  if (keyEncoding !== "text" && keyEncoding !== "percent") return null;
  return key.endsWith("/") ? key : prefixOfPattern(key);
}

/** `app/` for the pattern `app/*`, and null for other texts. proa has no patterns, so `*` is an ordinary character. */
export function prefixOfPattern(text: string): string | null {
  return /^[^*]*\*$/.test(text) ? text.slice(0, -1) : null;
}

/** A way to type any key. */
export function typedKey(key: Uint8Array): TypedKeys {
  const text = utf8Text(key);
  return text === null || /\p{Cc}/u.test(text) ? { key: percentEncode(key), keyEncoding: "percent" } : { key: text };
}

function escapeControls(word: string): string {
  return word.replace(/\p{Cc}/gu, (character) => escapeText(character));
}

/** The `proa kv` commands that correspond to the Changes view, quoted so that they can be pasted. Pure. */
import { percentEncode, utf8Text } from "../../lib/key_text.ts";
import { quoteLine } from "../../lib/shell_quote.ts";
import { toUint8Array } from "./bytes.ts";
import type { Scope } from "./change_feed.ts";
import { defaultSpace } from "./place.ts";

/** The command that shows or undoes what one revision has changed in `scope`. */
export function revisionCommand(subcommand: "diff" | "revert", scope: Scope, revision: number): string {
  return kvCommand(subcommand, scope, ["--rev", String(revision - 1), "--until", String(revision)]);
}

export function kvCommand(subcommand: string, { space, key, prefix }: Scope, options: readonly string[]): string {
  const bytes = toUint8Array(key ?? prefix);
  const text = utf8Text(bytes);
  // A terminal would interpret control characters, and the page would hide format characters.
  const isPlain = text !== null && !/[\p{Cc}\p{Cf}]| {2}/u.test(text);
  const typed = isPlain ? text : percentEncode(bytes);
  const flags = [
    ...options,
    ...(isPlain ? [] : ["--key-encoding", "percent"]),
    ...(space === defaultSpace ? [] : ["--space", space]),
  ];
  const start = ["proa", "kv", subcommand];
  if (key === null) return quoteLine([...start, ...optionWords("prefix", typed), ...flags]);
  return quoteLine(typed.startsWith("-") ? [...start, ...flags, "--", typed] : [...start, typed, ...flags]);
}

/** A value that begins with a dash would be read as another option. */
export function optionWords(name: string, value: string): readonly string[] {
  return value.startsWith("-") ? [`--${name}=${value}`] : [`--${name}`, value];
}

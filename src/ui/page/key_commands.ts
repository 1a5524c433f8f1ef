/** The `proa kv` commands that correspond to the Changes view, quoted so that they can be pasted. Pure. */
import { percentEncode, utf8Text, isTypableKey } from "../../lib/key_text.ts";
import { quoteLine, operandWords, optionWords } from "../../lib/shell_quote.ts";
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
  // A copy from the page could turn two spaces, or a no-break space, into one space.
  const isPlain = text !== null && isTypableKey(text) && !/ {2}|\u00a0/.test(text);
  const typed = isPlain ? text : percentEncode(bytes);
  const flags = [
    ...options,
    ...(isPlain ? [] : ["--key-encoding", "percent"]),
    ...(space === defaultSpace ? [] : ["--space", space]),
  ];
  const start = ["proa", "kv", subcommand];
  if (key === null) return quoteLine([...start, ...optionWords("prefix", typed), ...flags]);
  return quoteLine([...start, ...operandWords([typed], flags)]);
}

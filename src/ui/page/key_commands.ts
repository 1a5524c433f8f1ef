/** The `proa kv` commands that correspond to the views Keys and Changes, quoted so that they can be pasted. Pure. */
import { percentEncode, utf8Text, isTypableKey } from "../../lib/key_text.ts";
import { quoteLine, operandWords, optionWords } from "../../lib/shell_quote.ts";
import { type Bytes, toUint8Array } from "./bytes.ts";
import type { Scope } from "./change_feed.ts";
import { defaultSpace } from "./place.ts";

/** The command that shows or undoes what one revision has changed in `scope`. */
export function revisionCommand(subcommand: "diff" | "revert", scope: Scope, revision: number): string {
  return kvCommand(subcommand, scope, ["--rev", String(revision - 1), "--until", String(revision)]);
}

export function kvCommand(subcommand: string, { space, key, prefix }: Scope, options: readonly string[]): string {
  const {
    texts: [typed = ""],
    flags,
  } = argumentsFor([key ?? prefix], space);
  const start = ["proa", "kv", subcommand];
  if (key === null) return quoteLine([...start, ...optionWords("prefix", typed), ...options, ...flags]);
  return quoteLine([...start, ...operandWords([typed], [...options, ...flags])]);
}

/** The command that lists the results of a search. */
export function searchCommand(
  space: string,
  query: { readonly text: Bytes; readonly prefix: Bytes; readonly at: string | null },
): string {
  const {
    texts: [prefix = "", text = ""],
    flags,
  } = argumentsFor([query.prefix, query.text], space);
  const options = [...optionWords("search", text), ...(query.at === null ? [] : optionWords("at", query.at)), ...flags];
  return quoteLine(["proa", "kv", "ls", ...operandWords(prefix === "" ? [] : [prefix], options)]);
}

/** The texts of `keys` in one encoding, and the flags that select that encoding and the space. */
function argumentsFor(keys: readonly Bytes[], space: string): Record<"texts" | "flags", readonly string[]> {
  const arrays = keys.map(toUint8Array);
  // A copy from the page could turn two spaces, or a no-break space, into one space.
  const plain = arrays
    .flatMap((bytes) => utf8Text(bytes) ?? [])
    .filter((text) => isTypableKey(text) && !/ {2}|\u00a0/.test(text));
  const isPlain = plain.length === keys.length;
  return {
    texts: isPlain ? plain : arrays.map(percentEncode),
    flags: [...(isPlain ? [] : ["--key-encoding", "percent"]), ...(space === defaultSpace ? [] : ["--space", space])],
  };
}

/** The `proa kv` commands that correspond to the views Keys and Changes. Pure. */
import { isTypableKey, keyBytes, percentEncode, utf8Text } from "../../../lib/text/key_text.ts";
import { operandWords, optionWords, prefixFlags } from "../../../lib/text/shell_quote.ts";
import { type Bytes, commonFolder } from "../controls/bytes.ts";
import type { Scope } from "../changes/change_feed.ts";
import { defaultSpace } from "../frame/place.ts";
import { proa, type SuggestedCommand } from "../../../lib/errors.ts";

/** The command that shows or undoes what one revision has changed in `scope`. */
export function revisionCommand(
  subcommand: "diff" | "revert",
  scope: Scope,
  revision: number,
  options: readonly string[] = [],
): SuggestedCommand {
  const span = ["--rev", String(revision - 1), "--until", String(revision)];
  return kvCommand(subcommand, scope, [...span, ...options]);
}

/** A scope with all of `keys`. It is `scope` itself if that is a key or a prefix which has them. */
export function scopeOfKeys(scope: Scope, keys: readonly Bytes[]): Scope {
  const { space, key, prefix } = scope;
  if (keys.every((one) => (key === null ? prefix !== "" && one.startsWith(prefix) : one === key))) return scope;
  return keys.length === 1
    ? { space, key: keys[0] ?? "", prefix: "" }
    : { space, key: null, prefix: commonFolder(keys) };
}

export function kvCommand(
  subcommand: string,
  { space, key, prefix }: Scope,
  options: readonly string[],
): SuggestedCommand {
  const {
    texts: [typed = ""],
    flags,
  } = argumentsFor([key ?? prefix], space);
  if (key !== null) return proa`kv ${subcommand} ${operandWords([typed], [...options, ...flags])}`;
  const allowance = subcommand === "revert" ? prefixFlags(utf8Text(keyBytes(prefix))) : [];
  return proa`kv ${subcommand} ${optionWords("prefix", typed)} ${options} ${allowance} ${flags}`;
}

/** The command that lists the results of a search. */
export function searchCommand(
  space: string,
  query: { readonly text: Bytes; readonly prefix: Bytes; readonly at: string | null },
): SuggestedCommand {
  const {
    texts: [prefix = "", text = ""],
    flags,
  } = argumentsFor([query.prefix, query.text], space);
  const options = [...optionWords("search", text), ...(query.at === null ? [] : optionWords("at", query.at)), ...flags];
  return proa`kv ls ${operandWords(prefix === "" ? [] : [prefix], options)}`;
}

/** The texts of `keys` in one encoding, and the flags that select that encoding and the space. */
function argumentsFor(keys: readonly Bytes[], space: string): Record<"texts" | "flags", readonly string[]> {
  const arrays = keys.map(keyBytes);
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

/** Checks and reports what an import or an apply does to the keys of the names that its input has without a value. */
import type { Context } from "../../context.ts";
import type { Source } from "../../import/formats.ts";
import { shortList } from "../../import/pair.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import type { InputRefusal } from "../../../src/client/apply/refusals.ts";
import { SortedKeys } from "../../../src/lib/collections/sorted_keys.ts";

/** The keys under `prefix` that a plan deletes. */
export interface Deletions {
  readonly prefix: Uint8Array;
  readonly keys: readonly Uint8Array[];
}

export const noDeletions: Deletions = { prefix: new Uint8Array(), keys: [] };

/** What differs for an input that is merged with others. */
interface Layering {
  /** The start of each message. */
  readonly label: string;
  /** Whether the merge accounts for the null of this name, which is relative to the prefix. */
  readonly isUsed: (name: string) => boolean;
}

const alone: Layering = { label: "", isUsed: () => false };

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** A secret that is missing in a template leaves a blank value, so only a written null deletes a key. */
export function omissionRefusal(source: Source, deletions: Deletions, { label, isUsed } = alone): InputRefusal | null {
  const blanks = (source.blanks ?? []).filter((name) => !isUsed(name));
  for (const [names, cause, hint] of [
    [blanks, "their values are blank", "give them a value, or write null to delete them"],
    [source.skippedFiles ?? [], "proa does not read their files", "delete these keys with proa kv del"],
  ] as const) {
    const keys = effectOf(names, deletions).deleted.map(escapeBytes);
    const problem = `${label}these keys would be deleted, because ${cause}: ${shortList(keys)}`;
    if (keys.length > 0) return { reason: "unwritable_key", problem, hint };
  }
  return null;
}

/** `keys` have another value, stored or in an earlier layer, that is not empty, and a pair with `isBlank`. */
export function blankRefusal(
  keys: readonly Uint8Array[],
  label = "",
): (InputRefusal & { readonly hint: string }) | null {
  if (keys.length === 0) return null;
  const problem = `${label}these keys would lose a value, because their values or parts of their lists are blank: ${shortList(keys.map(escapeBytes))}`;
  return {
    reason: "unwritable_key",
    problem,
    hint: 'give them a value, or write "" for an empty value (in Java properties, the name alone), or null in a list',
  };
}

/** Names the files and the nulls that have no effect. */
export function noteOmittedNames(
  source: Source,
  deletions: Deletions,
  { output }: Context,
  { label, isUsed } = alone,
): void {
  for (const name of effectOf(source.skippedFiles ?? [], deletions).skipped)
    output.note(`${label}skipped ${escapeText(name)}`);
  const nulls = effectOf(source.nulls ?? [], deletions, source.exportPrefix);
  const skipped = nulls.skipped.filter((name) => !isUsed(relativeName(name, source.exportPrefix)));
  if (skipped.length > 0)
    output.note(`${label}no keys for ${skipped.length} null values: ${escapeText(shortList(skipped))}`);
}

/** `name` without the prefix of the proa export that has it. */
export function relativeName(name: string, exportPrefix: Uint8Array | undefined): string {
  const replaced = exportPrefix === undefined ? "" : utf8.decode(exportPrefix);
  return name.startsWith(replaced) ? name.slice(replaced.length) : name;
}

/** The deleted keys that have one of `names` or are nested below one, and the names without such a key. */
function effectOf(
  names: readonly string[],
  { prefix, keys }: Deletions,
  exportPrefix?: Uint8Array,
): { readonly deleted: readonly Uint8Array[]; readonly skipped: readonly string[] } {
  if (names.length === 0) return { deleted: [], skipped: [] };
  const relative = (name: string): string => relativeName(name, exportPrefix);
  const omitted = new SortedKeys(names.map(relative));
  const affected = new Set<string>();
  const deleted: Uint8Array[] = [];
  for (const key of keys) {
    const causes = omitted.above(`${utf8.decode(key.subarray(prefix.length))}/`);
    for (const name of causes) affected.add(name);
    if (causes.length > 0) deleted.push(key);
  }
  return { deleted, skipped: names.filter((name) => !affected.has(relative(name))) };
}

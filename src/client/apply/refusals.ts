/** Decides whether a plan would lose keys or leave them unwritten. The command and the library add the hints that name an option. */
import { type HintPart, proa } from "../../lib/errors.ts";
import { displayKey, isTypableKey, percentEncode, utf8Text } from "../../lib/text/key_text.ts";
import { optionWords, prefixFlags } from "../../lib/text/shell_quote.ts";
import type { Conflict } from "./conflicts.ts";
import type { ForeignKey } from "./owners.ts";
import { managedKeysOf, type Plan, type SkippedKey } from "./plan.ts";

/** Why a plan is not written. `problem` follows "Cannot apply: " or "Cannot import: ". */
export type Refusal = InputRefusal | { readonly reason: "hotfix"; readonly problem: string };

/** A refusal that an import has too. */
export type InputRefusal =
  | { readonly reason: "shrink"; readonly problem: string }
  | { readonly reason: "unwritable_key"; readonly problem: string; readonly hint: string | readonly HintPart[] };

/** An input may always delete this many keys. */
const freeDeletesMax = 5;
const namedKeysMax = 10;

/** Most formats cannot show that a file was cut off. `stored` counts the keys that the input could delete. */
export function shrinkRefusal({
  stored,
  deleted,
}: Readonly<Record<"stored" | "deleted", number>>): InputRefusal | null {
  if (deleted <= freeDeletesMax || 2 * deleted <= stored) return null;
  return { reason: "shrink", problem: `the input would delete ${deleted} of ${stored} keys, so it may be truncated` };
}

/** {@link shrinkRefusal} for the plan of an apply. */
export function shrinkRefusalOf(plan: Plan): Refusal | null {
  const stored = managedKeysOf(plan);
  return shrinkRefusal({ stored: stored.length, deleted: stored.filter(({ fate }) => fate === "deleted").length });
}

const unwritableTexts = {
  lease: {
    problem: "these keys of the input are stored with a lease, and would vanish with it",
    hint: "put these keys again without a TTL, or remove them from the input",
  },
  lock: { problem: "these keys of the input belong to locks", hint: "remove them from the input" },
  if_rev: { problem: "the if_rev of these keys does not hold", hint: "correct or remove their if_rev" },
} as const;

/** A put with `if_absent` is meant to give only the first value, so it is no reason. */
export function unwritableRefusal(skipped: readonly SkippedKey[]): InputRefusal | null {
  for (const [reason, { problem, hint }] of Object.entries(unwritableTexts)) {
    const keys = skipped.filter((one) => one.reason === reason);
    if (keys.length > 0) return { reason: "unwritable_key", problem: `${problem}: ${namesOf(keys)}`, hint };
  }
  return null;
}

/** No option overrides it: only the delete of the inner prefix gives its keys to the outer prefix. */
export function intrusionRefusal(
  intrusions: readonly ForeignKey[],
  remedy = "remove them from the input",
): (InputRefusal & { readonly reason: "unwritable_key" }) | null {
  const owner = intrusions[0]?.owner;
  if (owner === undefined) return null;
  const keys = intrusions.filter((one) => one.owner === owner);
  const end = proa`kv del ${prefixWords(owner)} ${prefixFlags(utf8Text(owner))} --ignore-missing`;
  return {
    reason: "unwritable_key",
    problem: `these keys belong to the deployed prefix ${displayKey(owner)}: ${namesOf(keys)}`,
    hint: [`${remedy}; to give up that prefix, delete all its keys: `, end],
  };
}

/** `changed` are the keys that a rollback would change, although an inner prefix owned them at its deployment. */
export function mergeRefusal(changed: readonly ForeignKey[], deployment: number): InputRefusal | null {
  const owner = changed[0]?.owner;
  if (owner === undefined) return null;
  const keys = namesOf(changed.filter((one) => one.owner === owner));
  return {
    reason: "unwritable_key",
    problem: `these keys belonged to the deployed prefix ${displayKey(owner)} at deployment ${deployment}, and have changed since: ${keys}`,
    hint: `apply the files of deployment ${deployment} together with the values that ${displayKey(owner)} should have`,
  };
}

/** The options that select the prefix in a suggested command. */
export function prefixWords(prefix: Uint8Array): readonly string[] {
  const text = utf8Text(prefix);
  return text !== null && isTypableKey(text)
    ? optionWords("prefix", text)
    : [...optionWords("prefix", percentEncode(prefix)), "--key-encoding", "percent"];
}

export function hotfixRefusal(hotfixes: readonly Pick<Conflict<Uint8Array>, "key" | "owner">[]): Refusal | null {
  if (hotfixes.length === 0) return null;
  const owners = new Set(hotfixes.flatMap(({ owner }) => owner ?? []));
  if (owners.size > 0) {
    const owned = `the deployment of ${[...owners].map((owner) => owner || "the empty prefix").join(", ")}`;
    return { reason: "hotfix", problem: `it would overwrite or delete keys of ${owned}: ${namesOf(hotfixes)}` };
  }
  const subject = hotfixes.length === 1 ? "1 key that was" : `${hotfixes.length} keys that were`;
  const problem = `it would take back ${subject} changed outside of a deployment: ${namesOf(hotfixes)}`;
  return { reason: "hotfix", problem };
}

function namesOf(items: readonly { readonly key: Uint8Array }[]): string {
  const names = items.slice(0, namedKeysMax).map(({ key }) => displayKey(key));
  return names.join(", ") + (items.length > namedKeysMax ? ", …" : "");
}

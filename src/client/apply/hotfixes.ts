/**
 * Finds the hotfixes among the keys of a plan. An apply marks its revision as a deployment, so a key whose last write lacks
 * that mark was changed outside of a deployment. The mark lasts as long as the version, whatever the history retains.
 * Before the first deployment of a prefix, the keys of the deployed prefix around it have the same protection.
 */
import { compareBytes } from "../../lib/bytes/key_order.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { keyText, type LastWrite } from "../../wire/mod.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import { deployedRevisions, type LastWriteOptions, withHotfix, withLastWrite, withRollback } from "../last_write.ts";
import type { Conflict } from "./conflicts.ts";
import type { Plan, PlannedKey } from "./plan.ts";

interface Changes {
  /** The prefix whose input makes the changes. Absent for an input that names whole keys. */
  readonly prefix?: Uint8Array | undefined;
  readonly outer: Plan["outer"];
  readonly changes: readonly Pick<PlannedKey, "key" | "modRevision" | "retypedFrom">[];
}

/**
 * The hotfixes that the changes of `plan` would take back, in key order. A change of the type alone keeps the value, so it
 * takes back only a rollback.
 */
export async function hotfixesIn(
  store: OperationRunner,
  { prefix, outer, changes }: Changes,
  options: LastWriteOptions,
): Promise<readonly Conflict<Uint8Array>[]> {
  const { retyped = [], other = [] } = Object.groupBy(changes, (one) => (one.retypedFrom ? "retyped" : "other"));
  const found = [
    ...(await withHotfix(store, other, { ...options, prefix })),
    ...(await withRollback(store, retyped, options)),
  ];
  return withForeignWrites(store, { changes, outer }, found, options);
}

/** The hotfixes in `found`, and the last write of each other changed key that belongs to the outer prefix, in key order. */
export async function withForeignWrites(
  store: OperationRunner,
  { changes, outer }: Changes,
  found: readonly { readonly item: { readonly key: Uint8Array }; readonly write: LastWrite }[],
  options: LastWriteOptions,
): Promise<readonly Conflict<Uint8Array>[]> {
  const reported = new Set(found.map(({ item }) => keyText(item.key)));
  const foreign = changes.flatMap(({ key, modRevision }) =>
    outer === null || modRevision === 0 || reported.has(keyText(key)) ? [] : { key, owner: outer },
  );
  const writes = await withLastWrite(store, foreign, options, () => true);
  return [
    ...found.map(({ item, write }) => conflictOf(item.key, write)),
    ...writes.map(({ item, write }) => ({ ...conflictOf(item.key, write), owner: displayKey(item.owner) })),
  ].sort((a, b) => compareBytes(a.key, b.key));
}

function conflictOf(key: Uint8Array, write: LastWrite): Conflict<Uint8Array> {
  const { isDelete, modRevision, author, second, annotation } = write;
  return {
    key,
    kind: isDelete ? "delete" : "put",
    revision: modRevision,
    author: author || null,
    timeMs: second === null ? null : 1000 * second,
    ...(annotation !== null && annotation.message !== "" && { message: annotation.message }),
  };
}

/**
 * Those of the `unchanged` keys that have their value from a write outside of a deployment. Unless it is written again, such a
 * key counts as a hotfix when a later deployment changes it.
 */
export async function adoptableIn(
  store: OperationRunner,
  { revision, unchanged }: { readonly revision: number; readonly unchanged: readonly PlannedKey[] },
  options: CallOptions,
): Promise<readonly PlannedKey[]> {
  const deployed = await deployedRevisions(store, { revision, keys: unchanged }, options);
  return unchanged.filter(({ modRevision }) => !deployed.has(modRevision));
}

/**
 * Finds the hotfixes among the keys of a plan. An apply marks its revision as a deployment, so a key whose last write lacks
 * that mark was changed outside of a deployment. The mark lasts as long as the version, whatever the history retains.
 */
import type { CallOptions, OperationRunner } from "../calls.ts";
import { deployedRevisions, type LastWriteOptions, withHotfix } from "../last_write.ts";
import type { Conflict } from "./conflicts.ts";
import { managedKeysOf, type Plan, type PlannedKey } from "./plan.ts";

/** The hotfixes that the changes of `plan` would take back, in key order. A change of the type alone keeps the value. */
export async function hotfixesIn(
  store: OperationRunner,
  plan: Plan,
  options: LastWriteOptions,
): Promise<readonly Conflict<Uint8Array>[]> {
  const changes = plan.changes.filter(({ retypedFrom }) => retypedFrom === undefined);
  const found = await withHotfix(store, changes, { revision: plan.revision, keys: managedKeysOf(plan) }, options);
  return found.map(({ item: { key }, write: { isDelete, modRevision, author, second, annotation } }) => ({
    key,
    kind: isDelete ? "delete" : "put",
    revision: modRevision,
    author: author || null,
    timeMs: second === null ? null : 1000 * second,
    ...(annotation !== null && { message: annotation.message }),
  }));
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

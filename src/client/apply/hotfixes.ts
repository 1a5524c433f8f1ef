/**
 * Finds the hotfixes among the keys of a plan. An apply marks its revision as a deployment, so a key whose last write lacks
 * that mark was changed outside of a deployment. The mark lasts as long as the version, whatever the history retains.
 */
import { keyText } from "../../wire/mod.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import { deployedRevisions, type LastWriteOptions, withHotfix } from "../last_write.ts";
import type { Conflict } from "./conflicts.ts";
import { managedKeysOf, type Plan, type PlannedKey, type WantedKeys } from "./plan.ts";

/** The hotfixes that the changes of `plan` would take back, in key order. */
export async function hotfixesIn(
  store: OperationRunner,
  plan: Plan,
  options: LastWriteOptions,
): Promise<readonly Conflict<Uint8Array>[]> {
  const found = await withHotfix(store, plan.changes, { revision: plan.revision, keys: managedKeysOf(plan) }, options);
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
 * The keys that have the value of the input from a write outside of a deployment, each with the put that writes the value
 * again. Without that put, such a key would count as a hotfix when a later deployment changes it.
 */
export async function adoptableIn(
  store: OperationRunner,
  { plan, wanted }: { readonly plan: Plan; readonly wanted: WantedKeys },
  options: CallOptions,
): Promise<readonly PlannedKey[]> {
  // Under a condition, a key can be unchanged although it has another value.
  const puts = new Map(wanted.puts.flatMap((put) => (put.ifRevision === null ? [[keyText(put.key), put]] : [])));
  const unchanged = plan.keys.flatMap((planned) => {
    const put = planned.fate === "unchanged" ? puts.get(keyText(planned.key)) : undefined;
    return put === undefined ? [] : { ...planned, put };
  });
  const deployed = await deployedRevisions(store, { revision: plan.revision, keys: unchanged }, options);
  return unchanged.filter(({ modRevision }) => !deployed.has(modRevision));
}

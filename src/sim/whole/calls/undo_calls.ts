/** Undos of applies. An undo takes one revision, and an atomic undo reverts every key or none (U28). */
import { isDeepStrictEqual } from "node:util";
import { ProaError } from "../../../lib/errors.ts";
import { mark } from "../../../lib/simulation.ts";
import { annotationOf, restoresNone } from "../../../wire/mod.ts";
import type { Change } from "../../model/reference_history.ts";
import { deploymentsOf } from "../../model/reference_past.ts";
import type { Records } from "../../workload/records.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { drawMessage } from "../../workload/annotations.ts";
import { isIn, type KeySpan, type SimpleCommand } from "../../workload/operations.ts";
import { compareValues, type KeyVersion } from "../../workload/versions.ts";
import type { Draws } from "./draws.ts";
import { listsOneOfEach, possibleHotfixes } from "./hotfix_model.ts";
import { type LibraryCall, nameIn } from "./library_calls.ts";

/** Undoes the last apply of the session, sometimes for the second time. Null if the session has no such apply. */
export function drawUndo(draw: Draws): LibraryCall | null {
  const { session } = draw;
  const { lastApply } = session;
  if (lastApply?.identity !== session.identity || lastApply.reference !== draw.reference) return null;
  if (!draw.chance(0.2)) session.lastApply = null;
  const { result, hasChanges, span } = lastApply;
  const options = {
    atomic: draw.chance(0.6) ? draw.chance(0.3) : undefined,
    asDeployment: draw.chance(0.4),
    message: draw.chance(0.4) ? drawMessage(draw.random) : undefined,
  };
  const isAtomic = options.atomic ?? true;
  const input = { revision: result.revision, hasChanges, options };
  // The revision of such an apply is that of another write, which must stay.
  if (!hasChanges) {
    const expect = (): object => ({ skipped: [], revisions: undefined });
    return { input, send: (_client, limits) => result.undo({ ...limits, ...options }), needs: null, expect };
  }
  const typeAt = (store: ReferenceStore, key: string, revision: number) => store.typesAt(span, revision).get(key);
  const isRetyped = (key: string, revision: number, store = draw.store): boolean =>
    !isDeepStrictEqual(typeAt(store, key, result.revision - 1), typeAt(store, key, revision));
  // An adopted key has kept its value and has at most got its first type, so the undo does not write it.
  const changes = draw.store.changesAfter(result.revision - 1).filter(({ key, revision, version, previous }) => {
    const hadType = typeAt(draw.store, key, result.revision - 1) !== undefined;
    return revision === result.revision && (!hasValueOf(previous, version) || (hadType && isRetyped(key, revision)));
  });
  return {
    input,
    async send(_client, limits) {
      try {
        const undone = await result.undo({ ...limits, ...options });
        if (undone.skipped.length > 0) mark("client: undo skips a key");
        return { ...undone, skipped: undone.skipped.toSorted() };
      } catch (error) {
        if (error instanceof ProaError && error.code === "PRECONDITION_FAILED") mark("client: atomic undo refused");
        throw error;
      }
    },
    // The check of effects covers the permission to write.
    needs: (user) => user.may("read", span),
    tolerates: ["FORBIDDEN", "COMPACTED"],
    expect(store, next) {
      const lacksOldType = (state: ReferenceStore, { key }: Change): boolean =>
        isRetyped(key, result.revision, state) && isRetyped(key, state.revision, state);
      const needsWrite = (change: Change): boolean =>
        hasValueOf(change.previous, store.keys.get(change.key) ?? null)
          ? change.previous !== null && lacksOldType(store, change)
          : isAsApplied(change, store);
      const isWritten = (change: Change): boolean =>
        needsWrite(change) && (isAtomic || !mayBeSkipped(draw, change, store, next));
      const written = changes.filter(isWritten);
      const others = changes.filter((change) => !written.includes(change));
      if (isAtomic && others.some(({ key, previous }) => !hasValueOf(previous, store.keys.get(key) ?? null)))
        return { error: "PRECONDITION_FAILED" };
      const records = { then: recordsOf(store, next, span), else: {} };
      const adopted =
        records.then.deployment === undefined ? [] : adoptedHotfixes(draw, result.revision, changes, { store, next });
      const isDeployment =
        adopted.length === 0 &&
        options.asDeployment &&
        restoresNoHotfix(draw, { revision: result.revision, written }, store, next);
      const annotation = annotationOf(options.message, isDeployment) ?? undefined;
      store.execute({
        kind: "txn",
        conditions: [],
        then: [...written, ...adopted].map(revertOf),
        else: [],
        records,
        annotation,
      });
      if (written.some((change) => lacksOldType(store, change))) return { error: "a key lacks its old type" };
      if (isAtomic) return { skipped: [], revisions: undefined };
      const reports = others.map((change) => reportsOf(draw, change, nameIn(span, change.key)));
      return { skipped: (names: readonly string[]) => listsOneOfEach(reports, names), revisions: undefined };
    },
  };
}

/** The hotfixes that the apply has adopted. A recorded undo writes them again. The next revision decides a doubt. */
function adoptedHotfixes(
  draw: Draws,
  revision: number,
  reverted: readonly Change[],
  { store, next }: Readonly<Record<"store" | "next", ReferenceStore>>,
): readonly Change[] {
  const interval = { first: draw.store, last: store, until: revision - 1, states: draw.states };
  return store.changesAfter(revision - 1).filter((change) => {
    if (change.revision !== revision || reverted.includes(change) || store.keys.get(change.key) !== change.version)
      return false;
    const isWritten = next.changesAfter(store.revision).some(({ key }) => key === change.key);
    const hotfixes = possibleHotfixes(change.key, interval);
    return isWritten ? hotfixes.some((one) => one !== null) : !hotfixes.includes(null);
  });
}

/** What the revision after `store` records for the prefix. */
function recordsOf(store: ReferenceStore, next: ReferenceStore, span: KeySpan): Records {
  const [own] = deploymentsOf(next, span.start).filter(({ revision }) => revision > store.revision);
  return {
    types: next.typeChanges.filter(({ key, revision }) => revision > store.revision && isIn(key, span)),
    deployment:
      own?.isRollback === true
        ? { prefix: span.start, restores: own.number || restoresNone, undoneTo: own.undoneTo }
        : undefined,
  };
}

/** Whether the key has the value that the apply has written, or is missing as the apply has left it. */
function isAsApplied({ key, version }: Change, store: ReferenceStore): boolean {
  return hasValueOf(version, store.keys.get(key) ?? null);
}

/** A key that has changed and changed back during the call may have been skipped. The next revision shows whether it was. */
function mayBeSkipped(draw: Draws, { key }: Change, store: ReferenceStore, next: ReferenceStore): boolean {
  const isOfKey = (change: Change): boolean => change.key === key;
  return store.changesAfter(draw.store.revision).some(isOfKey) && !next.changesAfter(store.revision).some(isOfKey);
}

/** A compaction during the call may erase a delete that was a hotfix. The next revision shows what the undo saw. */
function restoresNoHotfix(
  draw: Draws,
  { revision, written }: { readonly revision: number; readonly written: readonly Change[] },
  store: ReferenceStore,
  next: ReferenceStore,
): boolean {
  const until = revision - 1;
  const interval = { first: draw.store, last: store, until, states: draw.states };
  const restored = written.map(({ key }) => possibleHotfixes(key, interval));
  if (restored.some((hotfixes) => !hotfixes.includes(null))) return false;
  const isCertain = restored.flat().every((hotfix) => hotfix === null);
  return isCertain || next.changesAfter(store.revision)[0]?.annotation?.isDeployment === true;
}

/** For each state of a key during the call: its name if the undo reports it as skipped, or null if it has its old value. */
function reportsOf(draw: Draws, { key, previous }: Change, name: string): readonly (string | null)[] {
  const later = draw.reference.store.changesAfter(draw.store.revision).filter((change) => change.key === key);
  const versions = [draw.store.keys.get(key) ?? null, ...later.map(({ version }) => version)];
  return versions.map((version) => (hasValueOf(previous, version) ? null : name));
}

/** Null is a missing key. An apply writes no key with a lease, so a version with a lease is never the old version. */
function hasValueOf(old: KeyVersion | null, version: KeyVersion | null): boolean {
  if (old === null || version === null) return old === version;
  return version.lease === 0 && compareValues(old, version) === 0;
}

function revertOf({ key, previous }: Change): SimpleCommand {
  if (previous === null) return { kind: "delete", key, ifRevision: null };
  return { kind: "put", key, value: previous.value, length: previous.length, ifRevision: null, lease: 0, ttlMs: 0 };
}

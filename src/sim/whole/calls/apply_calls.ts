/** Applies of the library, which must take effect in one revision and on exactly the state before it (U27). */
import { isDeepStrictEqual } from "node:util";
import type { KeyType } from "../../../lib/documents/value_types.ts";
import type { ApplyConflict, ApplyOptions, ApplyResult, HotfixOptions } from "../../../client/apply/from_object.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { utf8Text } from "../../../lib/text/key_text.ts";
import { mark } from "../../../lib/simulation.ts";
import { annotationOf, keyBytes } from "../../../wire/mod.ts";
import { matches, show } from "../../checks/matches.ts";
import type { Change } from "../../model/reference_history.ts";
import { around, deploymentsOf, ownsAt } from "../../model/reference_past.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { check } from "../../run/violation.ts";
import { drawMessage } from "../../workload/annotations.ts";
import type { KeyCommand } from "../../workload/commands.ts";
import { isIn, type KeySpan, type SimpleCommand, spanOf } from "../../workload/operations.ts";
import { compareValues, type NamedValue, namedValue, valueBytes } from "../../workload/versions.ts";
import { deploysGeneratedKeys, type Draws, generatedSpan } from "./draws.ts";
import { expectCommand } from "./expectations.ts";
import { listsOneOfEach, possibleHotfixes, possibleRollbacks, writeOf } from "./hotfix_model.ts";
import { annotationOptionsOf, callsOf, type LibraryCall, nameIn, textOf } from "./library_calls.ts";
import { newRequestId } from "./request_ids.ts";
import { drawUndo } from "./undo_calls.ts";

interface Apply {
  readonly draw: Draws;
  readonly span: KeySpan;
  readonly wanted: ReadonlyMap<string, NamedValue>;
  readonly options: ApplyOptions & HotfixOptions & { readonly message?: string | undefined };
  /** The apply of a view records no types. */
  readonly usesView: boolean;
  /** Null until the call has returned. It tells the model which of several permitted outcomes to expect. */
  result: ApplyResult | ApplyConflict | null;
}

interface PlannedKey {
  readonly key: string;
  /** A key that keeps its text and changes its type is `retyped`. */
  readonly fate: "added" | "changed" | "retyped" | "deleted" | "unchanged";
}

const ownSpan = { start: "k/own/", end: "k/own0" };
const ownKeys = ["a", "b", "c"].map((name) => ownSpan.start + name);

export const applyCalls = callsOf({
  apply: applyToGeneratedKeys,
  undo: (draw) => drawUndo(draw) ?? applyToGeneratedKeys(draw),
});

function applyToGeneratedKeys(draw: Draws): LibraryCall {
  if (!deploysGeneratedKeys(draw.mix)) return drawApply(draw, ownSpan, ownKeys);
  const keys = draw.mix.keys.filter((key) => isIn(key, generatedSpan));
  return drawApply(draw, generatedSpan, keys);
}

/**
 * Makes `span`, which is a prefix, equal to some of `keys`. They often keep their value. With `keepsAll`, the apply wants the
 * keys as they are. With `hasId`, it is repeated under its request id.
 */
export function drawApply(
  draw: Draws,
  span: KeySpan,
  keys: readonly string[],
  {
    dryRun = draw.chance(0.1),
    keepsAll = draw.chance(0.05),
    hasId = draw.chance(0.15),
    ifRevision = draw.chance(0.2) ? draw.revision() : undefined,
  } = {},
): LibraryCall {
  const failOnHotfix = draw.chance(0.2) ? undefined : draw.chance(0.4);
  const wanted = drawWanted(draw, keys, {
    keepsAll,
    takesOverHotfixes: failOnHotfix !== false && draw.chance(0.6),
  });
  const options = {
    dryRun,
    requestId: hasId && !draw.session.cluster.haveFaultsEnded ? newRequestId(draw.session) : undefined,
    ...(ifRevision !== undefined && { ifRevision }),
    failOnHotfix,
    message: draw.chance(0.4) ? drawMessage(draw.random) : undefined,
  };
  const values = new Map([...wanted].map(([key, value]) => [nameIn(span, key), textOf(valueBytes(value))]));
  // A view records no types, which would constrain the other calls on these keys.
  const usesView = draw.chance(0.5) || span === generatedSpan || span === ownSpan;
  const apply: Apply = { draw, span, wanted, options, usesView, result: null };
  const { identity, reference } = draw.session;
  return {
    input: { prefix: span.start, values: [...values], options },
    async send(client, limits) {
      const all = { ...limits, ...options, allowEmpty: true, allowShrink: true, allowAnyPrefix: true };
      const send = () =>
        usesView ? client.prefix(span.start).apply(values, all) : client.apply(span.start, values, all);
      const result = await send();
      apply.result = result;
      if (!result.ok && options.ifRevision === undefined) mark("client: apply refuses a hotfix");
      if (!result.ok) return result;
      const count = dryRun ? 0 : namesOf(result).length;
      // Most undos should have something to revert.
      if (count > 0 || draw.session.lastApply === null)
        draw.session.lastApply = { result, hasChanges: count > 0, span, identity, reference };
      if (count === 0) return result;
      const written = reference.store
        .changesAfter(result.revision - 1)
        .filter((one) => one.revision === result.revision);
      if (written.length > count) mark("client: apply adopts a hotfix");
      if (options.requestId !== undefined) checkRepeat(result, await send().catch(asProaError));
      return result;
    },
    // The check of effects covers the permission to write.
    needs: (user) => user.may("read", span),
    tolerates: ["FORBIDDEN", "COMPACTED", "FUTURE_REVISION", "PRECONDITION_FAILED", "UPGRADE_NEEDED"],
    expect: (store, next) => expectConflict(store, apply) ?? expectApply(store, next, apply),
  };
}

function namesOf({ added, changed, deleted }: ApplyResult): readonly string[] {
  return [...added, ...changed, ...deleted];
}

/** A repeat under the id of an apply reports that apply. It lists no names if it cannot read the earlier state (U2). */
function checkRepeat(first: ApplyResult, second: ApplyResult | ApplyConflict | ProaError): void {
  const { revision, added, changed, deleted } = first;
  const isUnlisted = matches({ revision, added: [], changed: [], deleted: [], hotfixes: null }, second);
  const isSame =
    second instanceof ProaError
      ? second.code !== "REQUEST_REUSED"
      : isUnlisted || matches({ revision, added, changed, deleted }, second);
  check(isSame, "U2", () => `an apply returned ${show(first)}, and its repeat ${show(second)}`);
}

/** With `takesOverHotfixes`, each key that a hotfix has left keeps its state, if an apply can express that state. */
function drawWanted(
  draw: Draws,
  keys: readonly string[],
  { keepsAll, takesOverHotfixes }: { readonly keepsAll: boolean; readonly takesOverHotfixes: boolean },
): ReadonlyMap<string, NamedValue> {
  const { store } = draw;
  const now = { first: store, last: store, states: [store] };
  const wanted = new Map<string, NamedValue>();
  for (const key of keys) {
    const stored = store.keys.get(key);
    if (stored !== undefined && stored.lease !== 0 && !draw.chance(0.2)) continue; // such a key fails the apply
    const isTakenOver = keepsAll || (takesOverHotfixes && !possibleHotfixes(key, now).includes(null));
    if (isTakenOver ? stored === undefined : !draw.chance(0.7)) continue;
    const isKept = stored !== undefined && utf8Text(valueBytes(stored)) !== null && (isTakenOver || draw.chance(0.6));
    wanted.set(key, isKept ? stored : namedValue(keyBytes(String(1000 + (draw.mix.count++ % 9000)))));
  }
  return wanted;
}

/** A write that an apply must notice, or must leave alone. */
export function drawInterference(draw: Draws, key: string): LibraryCall {
  const write: SimpleCommand = draw.chance(0.5)
    ? { kind: "delete", key, ifRevision: null }
    : { kind: "put", key, ...draw.value(), ifRevision: null, lease: 0, ttlMs: draw.of([0, 0, 1000]) };
  const command: KeyCommand = { ...write, annotation: draw.message() };
  const options = annotationOptionsOf(command);
  const written = expectCommand(command, ({ revision }) => ({ revision }));
  const isRefused = (store: ReferenceStore): boolean =>
    write.kind === "put" &&
    write.ttlMs > 0 &&
    store.keys.get(key)?.lease === 0 &&
    (store.typesAt(spanOf({ key })).has(key) || around(store.pasts, spanOf({ key })).length > 0);
  const hasPassed = (store: ReferenceStore, next: ReferenceStore): boolean =>
    mayOvertakeCreation(draw, store, key) && write.kind === "put" && next.keys.get(key)?.value === write.value;
  return {
    input: command,
    send: (client, limits) =>
      write.kind === "put"
        ? client.put(key, valueBytes(write), { ...limits, ...options, ttlMs: write.ttlMs || undefined })
        : client.delete(key, { ...limits, ...options }),
    ...written,
    expect: (store, next) =>
      isRefused(store) && !hasPassed(store, next) ? { error: "INVALID_REQUEST" } : written.expect?.(store, next),
  };
}

/** Whether the leader may have checked a lease for an untyped key while the put by hand that made it permanent was in flight (D2). */
export function mayOvertakeCreation(draw: Draws, store: ReferenceStore, key: string): boolean {
  const write = store.changesAfter(draw.store.revision).find((one) => one.key === key && one.version?.lease === 0);
  return write !== undefined && write.annotation?.isDeployment !== true && !store.typesAt(spanOf({ key })).has(key);
}

/** Null unless a write after `ifRevision` prevents the apply. */
function expectConflict(store: ReferenceStore, apply: Apply): object | null {
  const { draw, span, wanted, options, result } = apply;
  const later = store.changesAfter(options.ifRevision ?? store.revision);
  const conflicts = later.filter(
    ({ key, version, previous }) =>
      isIn(key, span) && (wanted.has(key) || version?.lease === 0 || previous?.lease === 0),
  );
  // Between the plan and its transaction, a key can come and go, or change under a lease, without a trace in the state.
  const mayBeMissed = ({ key, revision }: Change): boolean =>
    revision > draw.store.revision &&
    [draw.store.revision, store.revision].every((at) => store.find(spanOf({ key }), at)[0]?.version.lease !== 0);
  if (!conflicts.some((change) => result?.ok === false || !mayBeMissed(change))) return null;
  const isWrite = (reported: unknown): boolean => later.some((change) => matches(reportOf(apply, change), reported));
  const areWrites = (reported: readonly unknown[]): boolean => reported.length > 0 && reported.every(isWrite);
  return { ok: false, revision: store.revision, conflicts: areWrites };
}

function expectApply(store: ReferenceStore, next: ReferenceStore, apply: Apply): object {
  const { draw, span, wanted, options, result } = apply;
  const isGuarded = options.failOnHotfix === true;
  if ([...wanted.keys()].some((key) => (store.keys.get(key)?.lease ?? 0) !== 0))
    return { error: "PRECONDITION_FAILED" };

  const plan = planOf(store, apply);
  const changes = plan.filter(({ fate }) => fate !== "unchanged");
  // An apply that writes nothing reports the revision of its plan, and reads the last writes after that revision.
  const endsWithPlan = result?.revision === store.revision;
  const { states } = draw;
  const hotfixesOf = ({ key, fate }: PlannedKey): readonly (Change | null)[] => {
    if (fate === "retyped") return possibleRollbacks(key, endsWithPlan ? states : [store], draw.reference.store);
    if (endsWithPlan) return possibleHotfixes(key, { first: store, last: draw.reference.store, states });
    // The transaction proves that a stored key has not changed. A missing key can have come and gone.
    return possibleHotfixes(key, { first: fate === "added" ? draw.store : store, last: store, states });
  };
  const isHotfix = (planned: PlannedKey): boolean => !hotfixesOf(planned).includes(null);
  const reports = changes.map((planned) => hotfixesOf(planned).map((change) => change && reportOf(apply, change)));
  const areHotfixes = (reported: readonly unknown[] | null): boolean =>
    reported !== null && listsOneOfEach(reports, reported);
  if (isGuarded && (result?.ok === false || changes.some(isHotfix))) {
    const conflicts = (reported: readonly unknown[]): boolean => reported.length > 0 && areHotfixes(reported);
    return { ok: false, revision: store.revision, conflicts };
  }

  const keepsHotfixes = options.failOnHotfix ?? options.ifRevision === undefined;
  if (keepsHotfixes && changes.some(isHotfix)) return { error: "PRECONDITION_FAILED" };
  if (options.dryRun !== true) {
    // A user who may write only some keys of the prefix records no deployment, and only the types of those keys.
    const mayBeLimited = draw.session.identity.user !== "root" && draw.session.cluster.plan.faults.has("rules");
    const complete = store.copy();
    complete.execute(transactionOf(store, apply, plan, true));
    const isLimited = mayBeLimited && (endsWithPlan || !complete.equals(next));
    store.execute(transactionOf(store, apply, plan, !isLimited));
  }
  const names = (wantedFate: PlannedKey["fate"]): readonly string[] =>
    changes.flatMap(({ key, fate }) =>
      (fate === "retyped" ? "changed" : fate) === wantedFate ? nameIn(span, key) : [],
    );
  const hotfixes = keepsHotfixes ? [] : areHotfixes;
  return {
    ok: true,
    revision: store.revision,
    added: names("added"),
    changed: names("changed"),
    deleted: names("deleted"),
    hotfixes,
  };
}

function transactionOf(
  store: ReferenceStore,
  apply: Apply,
  plan: readonly PlannedKey[],
  isComplete: boolean,
): KeyCommand {
  const { span, options } = apply;
  const lastWrites = new Map(store.changesAfter(0).map((change) => [change.key, change]));
  const changes = plan.filter(({ fate }) => fate !== "unchanged");
  const unchanged = plan.filter(({ fate }) => fate === "unchanged");
  const adopted = unchanged.filter(({ key }) => lastWrites.get(key)?.annotation?.isDeployment !== true);
  const written = [...changes, ...adopted].map(({ key }) => key);
  const stored = store.typesAt(span);
  const typedKeys = isComplete ? [...new Set([...stored.keys(), ...plan.map(({ key }) => key)])] : written;
  const types = typedKeys
    .map((key) => ({ key, type: typeOf(apply, key) }))
    .filter(({ key, type }) => !isDeepStrictEqual(type, stored.get(key) ?? null));
  // A record needs a revision, and so does the first deployment. The result shows in which state the apply has looked for one.
  const lacksDeployment = (state: ReferenceStore): boolean =>
    (deploymentsOf(state, span.start)[0]?.number ?? 0) === 0 ||
    !state.pasts.some((one) => one.prefix === span.start && ownsAt(one));
  const test = apply.result?.revision === store.revision ? "every" : "some";
  const isFirst = isComplete && apply.draw.states[test](lacksDeployment);
  const keys =
    written.length === 0 && (types.length > 0 || isFirst) ? unchanged.slice(0, 1).map(({ key }) => key) : written;
  const deployment = isComplete ? { prefix: span.start, restores: 0 } : undefined;
  return {
    ...{ kind: "txn", conditions: [], then: keys.map((key) => commandOf(apply, key)), else: [] },
    records: { then: { types, deployment }, else: {} },
    annotation: annotationOf(options.message, true) ?? undefined,
  };
}

/** Every slash of a name belongs to that name. */
function typeOf({ span, wanted, usesView }: Apply, key: string): KeyType | null {
  const slashes = nameIn(span, key)
    .split("/")
    .slice(1)
    .map((_, position) => position);
  return usesView || !wanted.has(key) ? null : { type: "string", slashes, numbers: [] };
}

/** The stored and the wanted keys in order, without those that have a lease. */
function planOf(store: ReferenceStore, apply: Apply): readonly PlannedKey[] {
  const { span, wanted } = apply;
  const types = store.typesAt(span);
  const keys = [...new Set([...wanted.keys(), ...store.find(span).map((found) => found.key)])].sort();
  return keys.flatMap((key): readonly PlannedKey[] => {
    const stored = store.keys.get(key);
    const value = wanted.get(key);
    if (stored === undefined) return [{ key, fate: "added" }];
    if (stored.lease !== 0) return [];
    if (value === undefined) return [{ key, fate: "deleted" }];
    if (compareValues(stored, value) !== 0) return [{ key, fate: "changed" }];
    const isRetyped = types.has(key) && !isDeepStrictEqual(types.get(key), typeOf(apply, key));
    return [{ key, fate: isRetyped ? "retyped" : "unchanged" }];
  });
}

function commandOf({ wanted }: Apply, key: string): SimpleCommand {
  const value = wanted.get(key);
  if (value === undefined) return { kind: "delete", key, ifRevision: null };
  return { kind: "put", key, value: value.value, length: value.length, ifRevision: null, lease: 0, ttlMs: 0 };
}

function reportOf({ draw, span }: Apply, change: Change): object {
  const { cluster, space } = draw.session;
  return writeOf(change, nameIn(span, change.key), cluster.ledger.of(space).times);
}

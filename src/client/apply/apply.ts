/**
 * Makes a prefix equal to the wanted keys in one revision: reads a plan, and sends it as one conditional transaction. If
 * another client writes in between, the transaction changes nothing, and the apply starts again.
 *
 * The transaction also records the types of the values, and that its revision is a deployment of the prefix.
 *
 * A request id stands for the whole apply. Each attempt uses the next id of a sequence that follows from the first, so a
 * repeated apply meets the stored result of each earlier attempt, whatever its own plan is.
 */
import { ByteWriter, written as encoded } from "../../lib/bytes/byte_writer.ts";
import { crc32 } from "../../lib/bytes/checksum.ts";
import { nullIfFailed, proa, ProaError } from "../../lib/errors.ts";
import { compareBytes, prefixEnd } from "../../lib/bytes/key_order.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { mark } from "../../lib/simulation.ts";
import { pause } from "../../lib/async/sleep.ts";
import { fingerprintOf, keyText, type RequestId, writeTypeChanges } from "../../wire/mod.ts";
import { asDeployment, runAnnotated } from "../annotations.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import { HistoryPin } from "../history_pin.ts";
import type { DeployedPrefix } from "../keys/deployments.ts";
import { txnOperation, withRecords } from "../keys/txn.ts";
import { readDeployments } from "../keys/types.ts";
import { NotAppliedError, outcomeError } from "../outcomes.ts";
import { followingId } from "../repeats.ts";
import { backoffMs } from "../retry.ts";
import type { ClientClock } from "../rpc/router.ts";
import { type Conflict, conflictsIn, type HistoryReader } from "./conflicts.ts";
import { adoptableIn, hotfixesIn } from "./hotfixes.ts";
import { isOwnerAt } from "./owners.ts";
import { type Plan, planApply, type PlannedKey, rewritableIn, type WantedKeys } from "./plan.ts";
import { neighboursOf } from "./records.ts";
import { hotfixRefusal, intrusionRefusal, type Refusal, shrinkRefusalOf, unwritableRefusal } from "./refusals.ts";
import {
  type Additions,
  applyOperation,
  emptyTxn,
  type PlannedTxn,
  requireUndoable,
  transactionOf,
  type TxnSummary,
} from "./transaction.ts";

export interface ApplyPorts {
  readonly store: HistoryReader & OperationRunner;
  readonly clock: ClientClock;
}

export interface ApplyRequest extends WantedKeys {
  /** The revision of a reviewed plan; null applies over any state. */
  readonly ifRevision: number | null;
  readonly dryRun: boolean;
  /** Null lets the client choose the ids. */
  readonly requestId: RequestId | null;
  readonly message?: string | undefined;
  /** Whether a hotfix prevents the apply. Default: unless `ifRevision` is set. True needs a cluster that records deployments. */
  readonly failOnHotfix?: boolean | undefined;
  /** The hotfixes among the unchanged keys remain hotfixes. */
  readonly noAdopt?: boolean | undefined;
  /** A check follows (check.ts). The revision has all that a reader can see, and leaves the adoption of hotfixes until after the check. */
  readonly awaitsCheck?: boolean | undefined;
  /** The revision takes no number among the deployments of the prefix. */
  readonly noDeployment?: boolean | undefined;
  /**
   * The number of the deployment that the wanted keys are. The revision is then a rollback, even if no key differs from the
   * deployment that it replaces, and the keys that it changes count as hotfixes.
   */
  readonly restores?: number | undefined;
  /** Replaces the rule that a key is a hotfix if its last write is no deployment. */
  readonly findHotfixes?: ((plan: Plan) => Promise<readonly Conflict<Uint8Array>[]>) | undefined;
  /** Accepts a plan that deletes most keys. */
  readonly allowShrink?: boolean | undefined;
  /** Rejects with TOO_LARGE instead of leaving the types of some keys to a later apply. */
  readonly needsAllTypes?: boolean | undefined;
  /** A check of the caller, which precedes the other checks. */
  readonly refusalOf?: ((plan: Plan) => Refusal | null) | undefined;
}

/** A plan, and how it relates to the writes outside of deployments. */
export interface ReviewedPlan {
  readonly plan: Plan;
  /** The writes that its changes take back. Null if they could not be read after the write. */
  readonly hotfixes: readonly Conflict<Uint8Array>[] | null;
  /** The unchanged keys that it writes again, so that they count as deployed. */
  readonly adopted: readonly PlannedKey[];
  /** The number of further keys to adopt, which do not fit into the revision. */
  readonly unadoptedCount?: number;
  /** The number of unchanged keys and nulls whose types do not fit into the revision. */
  readonly unrecordedCount?: number;
}

export type ApplyOutcome =
  /** `revision` has the changes of the plan. Without changes, and in a dry run, it is the revision of the plan. */
  | ({ readonly kind: "done"; readonly revision: number; readonly deployment?: number } & ReviewedPlan)
  /** Nothing was written. `revision` is the revision of the plan. */
  | ({ readonly kind: "refused"; readonly revision: number; readonly refusal: Refusal } & ReviewedPlan)
  /** The keys were applied at `revision`, but the state before that revision can no longer be read. */
  | { readonly kind: "unlisted"; readonly revision: number }
  | { readonly kind: "conflict"; readonly revision: number; readonly conflicts: readonly Conflict<Uint8Array>[] };

/** One of several concurrent applies wins each round, so this many can start at once. */
const attemptsMax = 16;

/** The timeout applies to each request. Rejects with TOO_LARGE, or PRECONDITION_FAILED if the keys never stop changing. */
export async function applyKeys(ports: ApplyPorts, request: ApplyRequest, limits: CallOptions): Promise<ApplyOutcome> {
  const { store, clock } = ports;
  // The revisions of a plan mean nothing in a restored cluster.
  const options = (HistoryPin.of(limits) ?? new HistoryPin()).add({
    timeoutMs: limits.timeoutMs,
    signal: limits.signal,
  });
  let id = request.requestId;
  for (let attempt = 1; ; attempt++) {
    const { next, result } = await sendPermitted(store, await prepare(store, request, options), {
      request,
      id,
      options,
    });
    if (result?.succeeded !== false) {
      if (result !== null && result.changed > 0) {
        const outcome = await describe(store, request, next, { result, options });
        return outcome.kind === "done"
          ? { ...outcome, ...(await numberAt(store, request, { result, options })) }
          : outcome;
      }
      if (next.kind === "failed") throw next.error;
      if (next.kind === "refused" && !request.dryRun) await requireWritePermission(store, next.plan, options);
      if (next.kind === "conflict" || next.kind === "refused") return next;
      if (result !== null && next.kind === "write") throw usedIdError();
      return doneAt(next.plan.revision, next);
    }
    mark("client: apply starts again");
    if (attempt === attemptsMax) throw await contentionError(store, request, next, { result, options });
    id &&= followingId(id);
    await pause(clock, backoffMs(attempt - 1), limits);
  }
}

type Prepared =
  /** `reduced` is the write to send after `error` has rejected this one; null if the error has another cause than the records. */
  | ({ readonly kind: "write"; readonly isMarked: boolean; reduced(error: ProaError): Prepared | null } & ReviewedPlan &
      PlannedTxn)
  | ({ readonly kind: "unchanged" } & ReviewedPlan)
  | { readonly kind: "failed"; readonly error: ProaError }
  | (ApplyOutcome & { readonly kind: "conflict" | "refused" });

/** `required` leaves out the deployment, and the records that a later apply can add. */
type RecordScope = "all" | "required" | "none";

interface Sending {
  readonly request: ApplyRequest;
  readonly id: RequestId | null;
  readonly options: CallOptions;
}

interface Sent {
  readonly result: TxnSummary;
  readonly options: CallOptions;
}

async function prepare(store: ApplyPorts["store"], request: ApplyRequest, options: CallOptions): Promise<Prepared> {
  try {
    const plan = await planApply(store, request, { revision: null, options });
    const after = request.ifRevision ?? plan.revision;
    const until = plan.revision;
    if (after > until) throw futurePlanError(after, until);
    const conflicts = await conflictsIn(store, request, { after, until, options });
    if (conflicts.length > 0) return { kind: "conflict", revision: until, conflicts };
    const hotfixes = await (request.findHotfixes?.(plan) ?? hotfixesIn(store, plan, options));
    const refusal = refusalOf(request, { plan, hotfixes });
    if (refusal !== null) return { kind: "refused", refusal, revision: until, plan, hotfixes, adopted: [] };
    if (request.awaitsCheck === true) requireUndoable(plan);
    const unchanged = rewritableIn(plan, request);
    const [undeployed, deployed] = await Promise.all([
      adoptableIn(store, { revision: until, unchanged }, options),
      deployedPrefixOf(store, request, options),
    ]);
    const current = deployed?.deployments[0]?.number || null;
    const isFirst = plan.changes.length === 0 && (deployed === undefined || current === null || !isOwnerAt(deployed));
    // A deployment needs a write, which would adopt one of the keys.
    const isUnrecordable =
      request.noAdopt === true &&
      request.restores === undefined &&
      plan.nullChanges.length === 0 &&
      undeployed.length > 0 &&
      undeployed.length === unchanged.length;
    if (isFirst && isUnrecordable && plan.outer !== null)
      return { kind: "failed", error: unownedError(plan.prefix, plan.outer) };
    const state = { plan, unchanged, undeployed, current, isFirst };
    const preparedFor = (scope: RecordScope): Prepared => {
      const additions = additionsOf(request, state, scope);
      const txn = transactionOf(plan, additions);
      const reviewed = { plan, hotfixes, unadoptedCount: additions.adoptable.length - txn.adopted.length, ...txn };
      if (txn.then.length === 0) return { kind: "unchanged", ...reviewed };
      const reduced = (error: ProaError): Prepared | null => {
        if (error.code === "FORBIDDEN")
          return scope === "all" && request.restores === undefined ? preparedFor("required") : null;
        return isBelowLevel(error) && scope !== "none" && !plan.isRecorded && state.current === null
          ? preparedFor("none")
          : null;
      };
      // A key that a rollback writes only for the sake of its record stays what it was: deployed, or a hotfix.
      const isMarked =
        request.restores === undefined ||
        (plan.changes.length === 0 && new Set(additions.carriers).isDisjointFrom(new Set(undeployed)));
      return { kind: "write", isMarked, reduced, ...reviewed };
    };
    const prepared = preparedFor("all");
    const untypedCount = "plan" in prepared && request.needsAllTypes === true ? (prepared.unrecordedCount ?? 0) : 0;
    if (untypedCount > 0 && (await recordsTypes(store, options))) throw untypedError(untypedCount);
    return prepared;
  } catch (error) {
    if (error instanceof ProaError && ["TOO_LARGE", "COMPACTED"].includes(error.code)) return { kind: "failed", error };
    throw error;
  }
}

/** Compatibility (0.7.0): a cluster below the level of types rejects even an empty list, which changes nothing. */
async function recordsTypes(store: OperationRunner, options: CallOptions): Promise<boolean> {
  try {
    await store.run(txnOperation({ then: [], [withRecords]: encoded(writeTypeChanges, []) }), options);
    return true;
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return !isBelowLevel(error);
  }
}

/** Compatibility (0.7.0): its nodes do not know the records, and a cluster with such a node is below their level. */
function isBelowLevel({ code }: ProaError): boolean {
  return code === "UPGRADE_NEEDED" || code === "INVALID_REQUEST";
}

function unownedError(prefix: Uint8Array, outer: Uint8Array): NotAppliedError {
  const problem = `all keys of ${displayKey(prefix)} are hotfixes, and belong to ${displayKey(outer)} until one is deployed`;
  return new NotAppliedError("PRECONDITION_FAILED", `Cannot apply: ${problem}`, {
    hint: "nothing was changed; apply without --no-adopt",
  });
}

function untypedError(count: number): NotAppliedError {
  const problem = `the types of ${count} stored keys or nulls do not fit`;
  return new NotAppliedError("TOO_LARGE", `Cannot apply in one revision: ${problem}`, {
    hint: [
      "nothing was changed; use smaller prefixes, or first record the types by repeating ",
      proa`kv apply`,
      " with the same values",
    ],
  });
}

interface PrefixState {
  readonly plan: Plan;
  /** The unchanged keys with their puts, and those of them that no deployment has written. */
  readonly unchanged: readonly PlannedKey[];
  readonly undeployed: readonly PlannedKey[];
  /** The number of the deployment in effect. */
  readonly current: number | null;
  /** Whether an apply without changes would be the first deployment of the prefix, or the first since its delete. */
  readonly isFirst: boolean;
}

function additionsOf(request: ApplyRequest, state: PrefixState, scope: RecordScope): Additions {
  const { prefix, restores, noAdopt = false, noDeployment = false, awaitsCheck = false } = request;
  const { plan, undeployed } = state;
  const sparesHotfixes = noAdopt || awaitsCheck;
  const adoptable = sparesHotfixes ? [] : undeployed;
  if (scope === "none") return { adoptable, carriers: [], records: null, deployment: null };
  const written = [...plan.changes, ...adoptable];
  const writtenKeys = new Set(scope === "all" ? [] : written.map(({ key }) => keyText(key)));
  const records = plan.records.filter(
    ({ key, isRequired }) => scope === "all" || isRequired || writtenKeys.has(keyText(key)),
  );
  const check = awaitsCheck ? ({ check: "pending" } as const) : {};
  const deployment =
    scope === "all" && !noDeployment ? { prefix, restores: restores ?? 0, undoneTo: 0, ...check } : null;
  // The write of a hotfix would adopt it.
  const spared = new Set(sparesHotfixes ? undeployed : []);
  const unchanged = state.unchanged.filter((planned) => !spared.has(planned));
  const carriers = neighboursOf(plan.nullChanges, { written, unchanged });
  const isFirst = deployment !== null && state.isFirst && !awaitsCheck && unchanged.length > 0;
  const needsRevision =
    plan.nullChanges.length > 0 ||
    (restores ?? state.current) !== state.current ||
    isFirst ||
    (records.length > 0 && !noAdopt);
  const isEmpty = written.length + carriers.length === 0;
  const any = (unchanged.length > 0 ? unchanged : state.unchanged).slice(0, 1);
  return { adoptable, carriers: needsRevision && isEmpty ? any : carriers, records, deployment };
}

/** The records of exactly this prefix. */
async function deployedPrefixOf(
  store: OperationRunner,
  { prefix }: ApplyRequest,
  options: CallOptions,
): Promise<DeployedPrefix | undefined> {
  const prefixes = await readDeployments(store, { start: prefix, end: prefixEnd(prefix) }, options);
  return prefixes.find((one) => compareBytes(one.prefix, prefix) === 0);
}

/** The apply has taken effect, so a failed read only leaves out the number. */
async function numberAt(
  store: OperationRunner,
  request: ApplyRequest,
  { result, options }: Sent,
): Promise<{ readonly deployment?: number }> {
  const deployed = await deployedPrefixOf(store, request, options).catch(nullIfFailed);
  const own = deployed?.deployments.find(({ revision }) => revision === result.revision);
  return own === undefined ? {} : { deployment: own.number };
}

/** The hotfixes come last, because their hint accepts the whole plan. */
function refusalOf(request: ApplyRequest, { plan, hotfixes }: Pick<ReviewedPlan, "plan" | "hotfixes">): Refusal | null {
  const { allowShrink = false, failOnHotfix = request.ifRevision === null } = request;
  return (
    request.refusalOf?.(plan) ??
    intrusionRefusal(plan.intrusions) ??
    (allowShrink ? null : shrinkRefusalOf(plan)) ??
    unwritableRefusal(plan.skipped) ??
    (failOnHotfix ? hotfixRefusal(hotfixes ?? []) : null)
  );
}

/**
 * A cluster below the feature level rejects all records, and a user who may write only some keys of the prefix may not
 * record the others. The write is then sent again without them. A rejected write has not used its request id.
 */
async function sendPermitted(
  store: OperationRunner,
  next: Prepared,
  sending: Sending,
): Promise<{ readonly next: Prepared; readonly result: TxnSummary | null }> {
  // A repeated request that has nothing to write still asks for the result of its id.
  if (sending.request.dryRun || (next.kind !== "write" && sending.id === null)) return { next, result: null };
  try {
    return { next, result: await send(store, next, sending) };
  } catch (error) {
    const reduced = next.kind === "write" && error instanceof NotAppliedError ? next.reduced(error) : null;
    if (reduced === null) throw error;
    return sendPermitted(store, reduced, sending);
  }
}

async function send(
  store: OperationRunner,
  prepared: Prepared,
  { request, id, options }: Sending,
): Promise<TxnSummary> {
  const once = { id, fingerprint: fingerprintOfRequest(request) };
  if (prepared.kind !== "write") return store.run(applyOperation(emptyTxn, once), options);
  const annotated = { ...options, message: request.message, [asDeployment]: prepared.isMarked };
  return runAnnotated(store, applyOperation(prepared, once), annotated);
}

/** The hint of a refusal is of no use to a user who may not write, so the denial takes precedence. Writes nothing. */
async function requireWritePermission(store: OperationRunner, { changes }: Plan, options: CallOptions): Promise<void> {
  const [change] = changes;
  if (change === undefined) return;
  // A node authorizes both branches, and a transaction without conditions never runs `else`.
  await store.run(txnOperation({ then: [], else: [{ delete: change.key }] }), options).catch((error: unknown) => {
    if (!(error instanceof ProaError) || error.code === "FORBIDDEN") throw error;
  });
}

/**
 * Identifies what the caller asked for, because the transaction of a repeated request differs from the first.
 * Format (0.6.0): stored responses have this fingerprint, so it leaves out the types.
 */
function fingerprintOfRequest({ prefix, puts, ifRevision }: ApplyRequest): number {
  const writer = new ByteWriter();
  writer.u53(ifRevision ?? 0);
  writer.u32(crc32(prefix));
  for (const { key, value } of puts) {
    writer.u32(crc32(key));
    writer.u32(crc32(value));
  }
  return fingerprintOf(writer.peek());
}

/** What the transaction at `result.revision` has changed. It may be that of an earlier request with the same id. */
async function describe(
  store: ApplyPorts["store"],
  request: ApplyRequest,
  prepared: Prepared,
  { result: { revision }, options }: Sent,
): Promise<ApplyOutcome> {
  const own = prepared.kind === "write" && prepared.plan.revision < revision ? prepared : null;
  if (own !== null && (own.isComplete || own.plan.revision + 1 === revision)) return doneAt(revision, own);
  const plan = await planApply(store, request, { revision: revision - 1, options }).catch(nullIfFailed);
  if (plan === null) return { kind: "unlisted", revision };
  const planned = new Set(own?.plan.changes.map(({ key }) => keyText(key)));
  const missed = own && plan.changes.find(({ key }) => !planned.has(keyText(key)));
  if (missed === null || missed === undefined) {
    const found = request.findHotfixes?.(plan) ?? hotfixesIn(store, plan, { ...options, revision: plan.revision });
    const hotfixes = await found.catch(nullIfFailed);
    return doneAt(revision, { adopted: [], ...own, plan, hotfixes });
  }
  const message = `The keys were applied at revision ${revision}, but another client has just deleted ${displayKey(missed.key)}`;
  throw outcomeError(new ProaError("PRECONDITION_FAILED", message, { hint: "apply again", applied: "yes", revision }));
}

function doneAt(revision: number, reviewed: ReviewedPlan): ApplyOutcome {
  const { plan, hotfixes, adopted, unadoptedCount = 0, unrecordedCount = 0 } = reviewed;
  return { kind: "done", revision, plan, hotfixes, adopted, unadoptedCount, unrecordedCount };
}

function futurePlanError(planned: number, revision: number): NotAppliedError {
  const problem = `the plan is of revision ${planned}, but the store is at revision ${revision}`;
  return new NotAppliedError("FUTURE_REVISION", `Cannot apply: ${problem}`, {
    hint: "the plan belongs to another cluster or space; make a new plan",
    revision,
  });
}

function usedIdError(): NotAppliedError {
  return new NotAppliedError("REQUEST_REUSED", "Cannot apply: an earlier apply with this request id changed nothing", {
    hint: "the keys differ now; apply again without the request id",
  });
}

async function contentionError(
  store: HistoryReader,
  request: ApplyRequest,
  last: Prepared,
  { result: { revision }, options }: Sent,
): Promise<NotAppliedError> {
  const after = last.kind === "write" ? last.plan.revision : revision;
  const [conflict] = await conflictsIn(store, request, { after, until: revision, options });
  const author = conflict?.author ? ` by ${conflict.author}` : "";
  const example = conflict === undefined ? "" : `, last ${displayKey(conflict.key)}${author}`;
  const problem = `keys under the prefix were written during each of ${attemptsMax} attempts${example}`;
  return new NotAppliedError("PRECONDITION_FAILED", `Cannot apply: ${problem}`, {
    hint: "nothing was changed; keep the keys that programs write under another prefix",
    revision,
  });
}

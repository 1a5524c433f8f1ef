/**
 * Makes a prefix equal to the wanted keys in one revision: reads a plan, and sends it as one conditional transaction. If
 * another client writes in between, the transaction changes nothing, and the apply starts again.
 *
 * A request id stands for the whole apply. Each attempt uses the next id of a sequence that follows from the first, so a
 * repeated apply meets the stored result of each earlier attempt, whatever its own plan is.
 */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import { nullIfFailed, ProaError } from "../../lib/errors.ts";
import { displayKey } from "../../lib/key_text.ts";
import { mark } from "../../lib/simulation.ts";
import { pause } from "../../lib/sleep.ts";
import { fingerprintOf, keyText, type RequestId } from "../../wire/mod.ts";
import { asDeployment, runAnnotated } from "../annotations.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import { HistoryPin } from "../history_pin.ts";
import { txnOperation } from "../keys/txn.ts";
import { NotAppliedError, outcomeError } from "../outcomes.ts";
import { followingId } from "../repeats.ts";
import { backoffMs } from "../retry.ts";
import type { ClientClock } from "../rpc/router.ts";
import { type Conflict, conflictsIn, type HistoryReader } from "./conflicts.ts";
import { adoptableIn, hotfixesIn } from "./hotfixes.ts";
import { type Plan, planApply, type PlannedKey, type WantedKeys } from "./plan.ts";
import { hotfixRefusal, type Refusal, shrinkRefusalOf, unwritableRefusal } from "./refusals.ts";
import { applyOperation, emptyTxn, type PlannedTxn, transactionOf, type TxnSummary } from "./transaction.ts";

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
  /** Leaves the unchanged keys alone, so that the hotfixes among them remain hotfixes. */
  readonly noAdopt?: boolean | undefined;
  /** Accepts a plan that deletes most keys. */
  readonly allowShrink?: boolean | undefined;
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
}

export type ApplyOutcome =
  /** `revision` has the changes of the plan. Without changes, and in a dry run, it is the revision of the plan. */
  | ({ readonly kind: "done"; readonly revision: number } & ReviewedPlan)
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
    const next = await prepare(store, request, options);
    // A repeated request that has nothing to write still asks for the result of its id.
    const mustSend = !request.dryRun && (next.kind === "write" || id !== null);
    const result = mustSend ? await send(store, next, { request, id, options }) : null;
    if (result?.succeeded !== false) {
      if (result !== null && result.changed > 0) return describe(store, request, next, { result, options });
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
  | ({ readonly kind: "write" } & ReviewedPlan & PlannedTxn)
  | ({ readonly kind: "unchanged" } & ReviewedPlan)
  | { readonly kind: "failed"; readonly error: ProaError }
  | (ApplyOutcome & { readonly kind: "conflict" | "refused" });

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
    const hotfixes = await hotfixesIn(store, plan, options);
    const adoptable = request.noAdopt === true ? [] : await adoptableIn(store, { plan, wanted: request }, options);
    const refusal = refusalOf(request, { plan, hotfixes });
    if (refusal !== null) return { kind: "refused", refusal, revision: until, plan, hotfixes, adopted: [] };
    const txn = plan.changes.length + adoptable.length === 0 ? emptyTxn : transactionOf(plan, adoptable);
    const unadoptedCount = adoptable.length - txn.adopted.length;
    return { kind: txn.then.length === 0 ? "unchanged" : "write", plan, hotfixes, unadoptedCount, ...txn };
  } catch (error) {
    if (error instanceof ProaError && ["TOO_LARGE", "COMPACTED"].includes(error.code)) return { kind: "failed", error };
    throw error;
  }
}

/** The hotfixes come last, because their hint accepts the whole plan. */
function refusalOf(request: ApplyRequest, { plan, hotfixes }: Pick<ReviewedPlan, "plan" | "hotfixes">): Refusal | null {
  const { allowShrink = false, failOnHotfix = request.ifRevision === null } = request;
  return (
    request.refusalOf?.(plan) ??
    (allowShrink ? null : shrinkRefusalOf(plan)) ??
    unwritableRefusal(plan.skipped) ??
    (failOnHotfix ? hotfixRefusal(hotfixes ?? []) : null)
  );
}

async function send(
  store: OperationRunner,
  prepared: Prepared,
  { request, id, options }: { readonly request: ApplyRequest; readonly id: RequestId | null } & Pick<Sent, "options">,
): Promise<TxnSummary> {
  const once = { id, fingerprint: fingerprintOfRequest(request) };
  if (prepared.kind !== "write") return store.run(applyOperation(emptyTxn, once), options);
  const annotated = { ...options, message: request.message, [asDeployment]: true };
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

/** Identifies what the caller asked for, because the transaction of a repeated request differs from the first. */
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
    const hotfixes = await hotfixesIn(store, plan, { ...options, revision: plan.revision }).catch(nullIfFailed);
    return doneAt(revision, { adopted: [], ...own, plan, hotfixes });
  }
  const message = `The keys were applied at revision ${revision}, but another client has just deleted ${displayKey(missed.key)}`;
  throw outcomeError(new ProaError("PRECONDITION_FAILED", message, { hint: "apply again", applied: "yes", revision }));
}

function doneAt(revision: number, { plan, hotfixes, adopted, unadoptedCount = 0 }: ReviewedPlan): ApplyOutcome {
  return { kind: "done", revision, plan, hotfixes, adopted, unadoptedCount };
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

/**
 * Transactions as etcd has them, by those of the store. Most are the same thing. One that holds others, or keeps a part of what a key is,
 * is decided by what its keys are now, and carried out on the condition that they still are that.
 */
import { ProaError } from "../../lib/errors.ts";
import {
  type CommandResult,
  type Comparison,
  readGetAnswer,
  readTxnResult,
  type Txn,
  txnOperationsMax,
  writeGet,
  writeTxn,
} from "../../wire/mod.ts";
import { done, newestRevision, written } from "./commands.ts";
import type { EtcdContext } from "./context.ts";
import { etcdError } from "./errors.ts";
import { keyValueOf, noBytes, rangeOf, textOf } from "./key_values.ts";
import type { Compare, KeyValue, RequestOp, ResponseOp, TxnRequest, TxnResponse } from "./proto/kv_messages.ts";
import { RangeReader, readRange } from "./ranges.ts";
import type { StoreAccess } from "./store_access.ts";
import { checkTxn } from "./txn_checks.ts";
import { comparisonOf, conditionFor, holds, type SeenKey, type SeenState } from "./txn_compare.ts";
import { TxnPlan } from "./txn_plan.ts";

export type TxnAnswer = Omit<TxnResponse, "header"> & { readonly revision: number };

export async function runTxn(context: EtcdContext, request: TxnRequest): Promise<TxnAnswer> {
  checkTxn(request);
  const { store } = context;
  const direct = directly(request);
  if (direct === null) return decideAndRun(context, request);
  const { compare, then, otherwise } = direct;
  const result = await write(context, { compare, then: then.bytes, else: otherwise.bytes });
  const { succeeded, operations } = readTxnResult(result.body ?? noBytes);
  const chosen = succeeded ? then : otherwise;
  const responses = await chosen.responses(store, { operations, revision: result.revision, changed: result.changed });
  return { revision: result.revision, succeeded, responses };
}

async function write({ store }: EtcdContext, txn: Txn): Promise<CommandResult> {
  const commands = written((writer) => writeTxn(writer, txn));

  try {
    return done(await store.run((writer) => writer.bytes(commands)));
  } catch (error) {
    // One inner transaction puts what a later one deletes: only what is carried out shows that.
    if (error instanceof ProaError && error.message.includes("puts a key")) throw etcdError("duplicateKey");
    throw error;
  }
}

/** The same transaction for the store; null where it has none, and for one that only reads, which needs no entry in the log. */
function directly(
  request: TxnRequest,
): { readonly compare: readonly Comparison[]; readonly then: TxnPlan; readonly otherwise: TxnPlan } | null {
  const all = [...request.success, ...request.failure];
  if (all.every(({ request_range: range }) => range !== null) || !all.every(isPlain)) return null;
  const compare = request.compare.flatMap((wanted) => comparisonOf(wanted) ?? []);
  const then = new TxnPlan(request.success, new Map());
  const otherwise = new TxnPlan(request.failure, new Map());
  const fits = Math.max(then.count, otherwise.count) <= txnOperationsMax;
  return fits && compare.length === request.compare.length ? { compare, then, otherwise } : null;
}

/** Whether an operation needs nothing that was read before. */
function isPlain({ request_range: range, request_put: put, request_txn: nested }: RequestOp): boolean {
  return nested === null && (range?.revision ?? 0) === 0 && put?.ignore_value !== true && put?.ignore_lease !== true;
}

async function decideAndRun(context: EtcdContext, request: TxnRequest): Promise<TxnAnswer> {
  const { store } = context;
  let seesPrevious = false;
  for (;;) {
    const seen = await look(store, request, seesPrevious);
    const operations: RequestOp[] = [];
    const decision = decide(request, seen, operations);
    if (operations.every(({ request_range: range }) => range !== null))
      return assemble(decision, await readAll(store, operations, seen.revision), seen.revision);
    const compare = conditionsOf(seen);
    const plan = new TxnPlan(operations, seen.keys);
    if (Math.max(compare.length, plan.count) > txnOperationsMax) {
      if (seesPrevious) throw etcdError("tooManyOps");
      seesPrevious = true; // what puts replace is read before, then, and takes no operation
      continue;
    }
    await plan.readPast(store);
    const result = await write(context, { compare, then: plan.bytes, else: noBytes });
    const { succeeded, operations: results } = readTxnResult(result.body ?? noBytes);
    if (!succeeded) continue; // a key has changed since: decided anew
    const { revision, changed } = result;
    return assemble(decision, await plan.responses(store, { operations: results, revision, changed }), revision);
  }
}

/** What makes sure that the decision is still right when the transaction is carried out. */
function conditionsOf(seen: SeenState): readonly Comparison[] {
  return [
    ...[...seen.keys.values()].map(({ key, state }): Comparison => {
      return { key, target: "mod_revision", relation: "=", operand: state?.mod_revision ?? 0 };
    }),
    ...[...seen.ranges.keys()].flatMap((compare) => conditionFor(compare, seen) ?? []),
  ];
}

/** Which branch of a transaction is carried out: of each operation its place among all, of each transaction within its own branch. */
interface Decision {
  readonly succeeded: boolean;
  readonly parts: readonly (number | Decision)[];
}

/** All comparisons, those of inner transactions too, are about the state before the transaction. */
function decide(request: TxnRequest, seen: SeenState, operations: RequestOp[]): Decision {
  const succeeded = request.compare.every((compare) => holds(compare, seen));
  const chosen = succeeded ? request.success : request.failure;
  const parts = chosen.map((operation) =>
    operation.request_txn === null ? operations.push(operation) - 1 : decide(operation.request_txn, seen, operations),
  );
  return { succeeded, parts };
}

function assemble({ succeeded, parts }: Decision, responses: readonly ResponseOp[], revision: number): TxnAnswer {
  return {
    revision,
    succeeded,
    responses: parts.map((part) => {
      if (typeof part === "number") return responses[part] ?? {};
      const inner = assemble(part, responses, revision);
      return { response_txn: { succeeded: inner.succeeded, responses: inner.responses, header: {} } };
    }),
  };
}

async function readAll(store: StoreAccess, operations: readonly RequestOp[], revision: number): Promise<ResponseOp[]> {
  const responses: ResponseOp[] = [];
  for (const { request_range: range } of operations) {
    if (range === null) continue;
    const { kvs, more, count } = await readRange(store, { ...range, revision: range.revision || revision });
    responses.push({ response_range: { kvs, more, count, header: { revision } } });
  }
  return responses;
}

/** Reads what the comparisons are about, and the keys of which puts keep a part. */
async function look(store: StoreAccess, request: TxnRequest, seesPrevious: boolean): Promise<SeenState> {
  const keys = new Map<string, Uint8Array>();
  const ranges = new Set<Compare>();
  gather(request, seesPrevious, { keys, ranges });
  const wanted = [...keys.values()];
  const seen = new Map<string, SeenKey>();
  let revision = 0;
  if (wanted.length > 0) {
    const answers = await store.read((writer) => wanted.forEach((key) => writeGet(writer, key)), wanted.length);
    for (const key of wanted) {
      const { state, revision: at } = readGetAnswer(answers);
      seen.set(textOf(key), { key, state: state === null ? null : keyValueOf(key, state) });
      revision = at;
    }
  } else revision = await newestRevision(store);
  const found = new Map<Compare, readonly KeyValue[]>();
  for (const compare of ranges) {
    const reader = new RangeReader(store, "linearizable", revision);
    const range = rangeOf(compare.key, compare.range_end);
    found.set(compare, (await reader.items(range, { limit: null, keysOnly: false })).kvs);
  }
  return { revision, keys: seen, ranges: found };
}

function gather(
  request: TxnRequest,
  seesPrevious: boolean,
  found: { readonly keys: Map<string, Uint8Array>; readonly ranges: Set<Compare> },
): void {
  const { keys, ranges } = found;
  for (const compare of request.compare) {
    if (compare.range_end.length > 0) ranges.add(compare);
    else keys.set(textOf(compare.key), compare.key);
  }
  for (const { request_put: put, request_txn: nested } of [...request.success, ...request.failure]) {
    const isSeen = put !== null && (put.ignore_value || put.ignore_lease || (seesPrevious && put.prev_kv));
    if (isSeen) keys.set(textOf(put.key), put.key);
    if (nested !== null) gather(nested, seesPrevious, found);
  }
}

/** What etcd refuses about a transaction before it runs it. */

import { etcdError } from "./errors.ts";
import { checkPut, rangeOf, textOf } from "./key_values.ts";
import type { RequestOp, TxnRequest } from "./proto/kv_messages.ts";
import { checkRange } from "./ranges.ts";

/** Throws the first thing that is wrong. */
export function checkTxn(request: TxnRequest, txnOperationsMax: number): void {
  checkOperations(request, txnOperationsMax);
  writesOf(request.success);
  writesOf(request.failure);
}

/** Transactions inside of others share their limit. */
function checkOperations({ compare, success, failure }: TxnRequest, max: number): void {
  const count = Math.max(compare.length, success.length, failure.length);
  if (count > max) throw etcdError("tooManyOps");
  if (compare.some(({ key }) => key.length === 0)) throw etcdError("emptyKey");
  for (const operation of [...success, ...failure]) {
    const { request_range, request_put, request_delete_range, request_txn } = operation;
    if (request_range !== null) checkRange(request_range);
    else if (request_put !== null) checkPut(request_put);
    else if (request_delete_range !== null) rangeOf(request_delete_range.key, request_delete_range.range_end);
    else if (request_txn !== null) checkOperations(request_txn, max - count);
    else throw etcdError("keyNotFound");
  }
}

/** The keys that operations write, as texts in the order of their bytes. */
interface Writes {
  readonly puts: Set<string>;
  readonly deletes: { readonly start: string; readonly end: string | null }[];
}

/** Throws where a key would be written twice: all of a transaction is one revision. */
function writesOf(operations: readonly RequestOp[]): Writes {
  const puts = new Set<string>();
  const deletes = operations.flatMap(({ request_delete_range: request }) => {
    if (request === null) return [];
    const { start, end } = rangeOf(request.key, request.range_end);
    return [{ start: textOf(start), end: end === null ? null : textOf(end) }];
  });
  const check = (key: string): void => {
    const isDeleted = deletes.some(({ start, end }) => key >= start && (end === null || key < end));
    if (isDeleted || puts.has(key)) throw etcdError("duplicateKey");
  };
  for (const { request_txn: nested } of operations) {
    if (nested === null) continue;
    const then = writesOf(nested.success);
    const otherwise = writesOf(nested.failure);
    for (const key of then.puts) check(key);
    for (const key of otherwise.puts) check(key);
    for (const key of [...then.puts, ...otherwise.puts]) puts.add(key); // of these two only one is carried out
    deletes.push(...then.deletes, ...otherwise.deletes);
  }
  for (const { request_put: put } of operations) {
    if (put === null) continue;
    const key = textOf(put.key);
    check(key);
    puts.add(key);
  }
  return { puts, deletes };
}

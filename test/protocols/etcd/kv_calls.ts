/** The calls of the KV service in short, and answers as values that a test can show in a line. */
import type {
  Compare,
  KeyValue,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { bytes, type EtcdClient, text } from "./etcd_cluster.ts";

export async function put(client: EtcdClient, key: string, value: string, more: Partial<PutRequest> = {}) {
  const { header, prev_kv } = await client.invoke("KV/Put", { key: bytes(key), value: bytes(value), ...more });
  return { revision: header?.revision ?? 0, before: prev_kv === null ? null : text(prev_kv.value) };
}

/** `a=1` for each key, and what else the answer says. */
export async function range(client: EtcdClient, key: string, end: string | null = null, more: object = {}) {
  const request = { key: bytes(key), range_end: bytes(end ?? ""), ...more };
  const { kvs, count, more: hasMore, header } = await client.invoke("KV/Range", request);
  return { found: kvs.map(shown).join(" "), count, more: hasMore, revision: header?.revision ?? 0 };
}

export async function remove(client: EtcdClient, key: string, end: string | null = null) {
  const request = { key: bytes(key), range_end: bytes(end ?? ""), prev_kv: true };
  const { deleted, prev_kvs } = await client.invoke("KV/DeleteRange", request);
  return { deleted, before: prev_kvs.map(shown).join(" ") };
}

export function shown({ key, value }: Pick<KeyValue, "key" | "value">): string {
  return `${text(key)}=${text(value)}`;
}

type Operation = Partial<RequestOp>;

export const opPut = (key: string, value: string, more: Partial<PutRequest> = {}): Operation => ({
  request_put: { ...noPut, key: bytes(key), value: bytes(value), ...more },
});
export const opGet = (key: string, end = "", more: Partial<RangeRequest> = {}): Operation => ({
  request_range: { ...noRange, key: bytes(key), range_end: bytes(end), ...more },
});
export const opDelete = (key: string, end = "", prev_kv = false): Operation => ({
  request_delete_range: { key: bytes(key), range_end: bytes(end), prev_kv },
});
export const opTxn = (txn: Txn): Operation => ({ request_txn: whole(txn) });

const empty = new Uint8Array(0);
const noPut = { key: empty, value: empty, lease: 0, prev_kv: false, ignore_value: false, ignore_lease: false };
const noRange: RangeRequest = {
  ...{ key: empty, range_end: empty, limit: 0, revision: 0, sort_order: 0, sort_target: 0, serializable: false },
  ...{ keys_only: false, count_only: false, min_mod_revision: 0, max_mod_revision: 0 },
  ...{ min_create_revision: 0, max_create_revision: 0 },
};

/** The value of `key` is `value`; or, with a number, its version. */
export function is(key: string, value: string | number, end = ""): Compare {
  const isText = typeof value === "string";
  const operand = isText ? { target: 3, value: bytes(value), version: 0 } : { target: 0, value: empty, version: value };
  const others = { result: 0, create_revision: 0, mod_revision: 0, lease: 0 };
  return { key: bytes(key), range_end: bytes(end), ...operand, ...others };
}

export interface Txn {
  readonly if?: readonly Compare[];
  readonly then?: readonly Operation[];
  readonly else?: readonly Operation[];
}

function whole({ if: compare = [], then = [], else: otherwise = [] }: Txn): TxnRequest {
  const none: RequestOp = { request_range: null, request_put: null, request_delete_range: null, request_txn: null };
  const fill = (operations: readonly Operation[]): readonly RequestOp[] =>
    operations.map((item) => ({ ...none, ...item }));
  return { compare, success: fill(then), failure: fill(otherwise) };
}

/** Which branch was carried out, and what each of its operations answered. */
export async function txn(client: EtcdClient, request: Txn): Promise<string> {
  return answerText(await client.invoke("KV/Txn", whole(request)));
}

function answerText({ succeeded, responses }: Pick<TxnResponse, "succeeded" | "responses">): string {
  const parts = responses.map(({ response_range, response_put, response_delete_range, response_txn }) => {
    if (response_txn) return `(${answerText(response_txn)})`;
    if (response_put) return response_put.prev_kv ? `put over ${shown(response_put.prev_kv)}` : "put";
    if (response_range) return `[${(response_range.kvs ?? []).map(shown).join(" ")}]/${response_range.count ?? 0}`;
    const gone = (response_delete_range?.prev_kvs ?? []).map(shown).join(" ");
    return `deleted ${response_delete_range?.deleted ?? 0}${gone === "" ? "" : `: ${gone}`}`;
  });
  return [succeeded ? "then" : "else", ...parts].join(", ");
}

/** The calls of the KV service in short, and answers as values that a test can show in a line. */
import {
  type Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  type KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { bytes, type EtcdClient, type Request, text } from "./etcd_cluster.ts";

const rangeTypes = [RangeRequest, RangeResponse] as const;
const deleteTypes = [DeleteRangeRequest, DeleteRangeResponse] as const;

export function put(
  client: EtcdClient,
  key: string,
  value: string,
  more: Request<(typeof PutRequest)["fields"]> = {},
): Promise<{ readonly revision: number; readonly before: string | null }> {
  return client
    .call("etcdserverpb.KV/Put", [PutRequest, PutResponse], { key: bytes(key), value: bytes(value), ...more })
    .then(({ header, prev_kv }) => ({
      revision: header?.revision ?? 0,
      before: prev_kv === null ? null : text(prev_kv.value),
    }));
}

/** `a=1` for each key, and what else the answer says. */
export async function range(
  client: EtcdClient,
  key: string,
  end: string | null = null,
  more: Request<(typeof RangeRequest)["fields"]> = {},
): Promise<{ readonly found: string; readonly count: number; readonly more: boolean; readonly revision: number }> {
  const request = { key: bytes(key), range_end: bytes(end ?? ""), ...more };
  const { kvs, count, more: hasMore, header } = await client.call("etcdserverpb.KV/Range", rangeTypes, request);
  return { found: kvs.map(shown).join(" "), count, more: hasMore, revision: header?.revision ?? 0 };
}

export function remove(
  client: EtcdClient,
  key: string,
  end: string | null = null,
): Promise<{ readonly deleted: number; readonly before: string }> {
  const request = { key: bytes(key), range_end: bytes(end ?? ""), prev_kv: true };
  return client
    .call("etcdserverpb.KV/DeleteRange", deleteTypes, request)
    .then(({ deleted, prev_kvs }) => ({ deleted, before: prev_kvs.map(shown).join(" ") }));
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
  return {
    ...{
      result: 0,
      target: isText ? 3 : 0,
      key: bytes(key),
      range_end: bytes(end),
      create_revision: 0,
      mod_revision: 0,
      lease: 0,
    },
    ...{ value: bytes(isText ? value : ""), version: isText ? 0 : value },
  };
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
  return answerText(await client.call("etcdserverpb.KV/Txn", [TxnRequest, TxnResponse], whole(request)));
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

/** Enforces the size limit and the quota of requests that write. Both are the same over gRPC and JSON. */
import { commandHardLimits } from "../../wire/mod.ts";
import { etcdError } from "./errors.ts";
import type { EtcdContext } from "./context.ts";
import { ensurePermitted, permissionsOfPut, permissionsOfTxn } from "./key_permissions.ts";
import { type PutRequest, TxnRequest } from "./proto/kv_messages.ts";
import type { Fields, MessageType } from "./proto/schema.ts";
import type { EtcdSettings } from "./settings.ts";
import { nestingFactorMax } from "./txn_checks.ts";

/** etcd measures the log entry, which adds about this much to the request. */
const requestOverheadBytes = 24;
/** The tag and length of a field, approximately. */
const fieldOverheadBytes = 3;

/** The fields that an operation and a comparison take together in a large transaction, with some margin. */
const fieldsPerOperation = 40;
/** The limit for all other requests, whose only lists are peer URLs and watch filters. */
const plainFieldsMax = 4096;

/** Bounds the work of decoding a request, which blocks the event loop and precedes authorization. */
export function fieldsMaxOf(type: MessageType<Fields>, { txnOperationsMax }: EtcdSettings): number {
  return type === TxnRequest ? nestingFactorMax * txnOperationsMax * fieldsPerOperation : plainFieldsMax;
}

export function fitsRequestSize({ requestBytesMax }: EtcdSettings, bytes: number): boolean {
  return requestOverheadBytes + bytes <= Math.min(requestBytesMax, commandHardLimits.valueBytesMax);
}

export function checkRequestSize(settings: EtcdSettings, request: object): void {
  if (!fitsRequestSize(settings, sizeOf(request))) throw etcdError("requestTooLarge");
}

/** As in etcd, the node that receives a request checks the quota against its own copy of the store. */
export function fitsQuota({ settings: { quotaBytes }, service: { node, group } }: EtcdContext, bytes: number): boolean {
  return quotaBytes === 0 || bytes === 0 || !node.hosts(group) || node.view(group).bytes + bytes <= quotaBytes;
}

export function exceedsQuota(context: EtcdContext, request: PutRequest | TxnRequest): boolean {
  return context.settings.quotaBytes > 0 && !fitsQuota(context, bytesPutBy(request));
}

/** The quota error reveals the size of the store, so a client without permission gets a denial instead. */
export async function rejectOverQuota(context: EtcdContext, request: PutRequest | TxnRequest): Promise<never> {
  await ensurePermitted(context, "key" in request ? permissionsOfPut(request) : permissionsOfTxn(request));
  throw etcdError("noSpace");
}

/** The quota check uses the larger of a transaction's two branches. */
function bytesPutBy(request: PutRequest | TxnRequest | null): number {
  if (request === null) return 0;
  if ("key" in request) return request.key.length + request.value.length;
  const total = (branch: TxnRequest["success"]): number =>
    branch.reduce((sum, operation) => sum + bytesPutBy(operation.request_put ?? operation.request_txn), 0);
  return Math.max(total(request.success), total(request.failure));
}

function sizeOf(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  if (value instanceof Uint8Array) return value.length === 0 ? 0 : fieldOverheadBytes + value.length;
  return Object.values(value).reduce((sum: number, field) => sum + sizeOf(field), fieldOverheadBytes);
}

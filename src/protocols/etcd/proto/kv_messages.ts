/** The messages of the KV and Watch services of etcd, with their numbers. */
import {
  bool,
  bytes,
  enumeration,
  id,
  int64,
  many,
  message,
  type MessageOf,
  one,
  string,
  unsignedId,
} from "./schema.ts";
import type { Field, Fields, MessageType } from "./schema.ts";

export const ResponseHeader = message({
  cluster_id: unsignedId(1),
  member_id: id(2),
  revision: int64(3),
  raft_term: int64(4),
});
export type ResponseHeader = MessageOf<typeof ResponseHeader>;
/** The first field of every response. */
export const header = one(1, () => ResponseHeader);

/** etcd has a separate name for each request without fields, and for each response that has only the header. */
export const EmptyMessage = message({});
export const HeaderOnlyResponse = message({ header });

export const KeyValue = message({
  key: bytes(1),
  create_revision: int64(2),
  mod_revision: int64(3),
  version: int64(4),
  value: bytes(5),
  lease: id(6),
});
export type KeyValue = MessageOf<typeof KeyValue>;

export const sortOrders = ["NONE", "ASCEND", "DESCEND"] as const;
export const sortTargets = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"] as const;

export const RangeRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  limit: int64(3),
  revision: int64(4),
  sort_order: enumeration(5, sortOrders),
  sort_target: enumeration(6, sortTargets),
  serializable: bool(7),
  keys_only: bool(8),
  count_only: bool(9),
  min_mod_revision: int64(10),
  max_mod_revision: int64(11),
  min_create_revision: int64(12),
  max_create_revision: int64(13),
});
export type RangeRequest = MessageOf<typeof RangeRequest>;
export const RangeResponse = message({ header, kvs: many(one(2, () => KeyValue)), more: bool(3), count: int64(4) });
export type RangeResponse = MessageOf<typeof RangeResponse>;

export const PutRequest = message({
  key: bytes(1),
  value: bytes(2),
  lease: id(3),
  prev_kv: bool(4),
  ignore_value: bool(5),
  ignore_lease: bool(6),
});
export type PutRequest = MessageOf<typeof PutRequest>;
export const PutResponse = message({ header, prev_kv: one(2, () => KeyValue) });
export type PutResponse = MessageOf<typeof PutResponse>;

export const DeleteRangeRequest = message({ key: bytes(1), range_end: bytes(2), prev_kv: bool(3) });
export type DeleteRangeRequest = MessageOf<typeof DeleteRangeRequest>;
export const DeleteRangeResponse = message({ header, deleted: int64(2), prev_kvs: many(one(3, () => KeyValue)) });
export type DeleteRangeResponse = MessageOf<typeof DeleteRangeResponse>;

export const compareResults = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"] as const;
export const compareTargets = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"] as const;

export const Compare = message({
  result: enumeration(1, compareResults),
  target: enumeration(2, compareTargets),
  key: bytes(3),
  version: int64(4),
  create_revision: int64(5),
  mod_revision: int64(6),
  value: bytes(7),
  lease: id(8),
  range_end: bytes(64),
});
export type Compare = MessageOf<typeof Compare>;

export interface RequestOp {
  readonly request_range: RangeRequest | null;
  readonly request_put: PutRequest | null;
  readonly request_delete_range: DeleteRangeRequest | null;
  readonly request_txn: TxnRequest | null;
}
export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}
/** The header of a nested response has only a revision. */
type NestedResponse<T> = Partial<Omit<T, "header">> & { readonly header?: Partial<ResponseHeader> };
export interface ResponseOp {
  readonly response_range?: NestedResponse<RangeResponse>;
  readonly response_put?: NestedResponse<PutResponse>;
  readonly response_delete_range?: NestedResponse<DeleteRangeResponse>;
  readonly response_txn?: TxnResponse;
}
export interface TxnResponse {
  readonly header: Partial<ResponseHeader> | null;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

// Transactions are recursive, so these types cannot be inferred from the field tables.
export const RequestOp: MessageType<Fields> = message({
  request_range: one(1, () => RangeRequest),
  request_put: one(2, () => PutRequest),
  request_delete_range: one(3, () => DeleteRangeRequest),
  request_txn: one(4, () => TxnRequest as MessageType<Fields>),
});
export const TxnRequest: MessageType<{
  readonly compare: Field<readonly Compare[]>;
  readonly success: Field<readonly RequestOp[]>;
  readonly failure: Field<readonly RequestOp[]>;
}> = message({
  compare: many(one(1, () => Compare)),
  success: many(one(2, () => RequestOp)) as Field<unknown> as Field<readonly RequestOp[]>,
  failure: many(one(3, () => RequestOp)) as Field<unknown> as Field<readonly RequestOp[]>,
});
export const ResponseOp: MessageType<Fields> = message({
  response_range: one(1, () => RangeResponse),
  response_put: one(2, () => PutResponse),
  response_delete_range: one(3, () => DeleteRangeResponse),
  response_txn: one(4, () => TxnResponse as MessageType<Fields>),
});
export const TxnResponse: MessageType<{
  readonly header: Field<Partial<ResponseHeader> | null>;
  readonly succeeded: Field<boolean>;
  readonly responses: Field<readonly ResponseOp[]>;
}> = message({
  header,
  succeeded: bool(2),
  responses: many(one(3, () => ResponseOp)) as Field<unknown> as Field<readonly ResponseOp[]>,
});

export const CompactionRequest = message({ revision: int64(1), physical: bool(2) });

export const eventTypes = ["PUT", "DELETE"] as const;
export const Event = message({
  type: enumeration(1, eventTypes),
  kv: one(2, () => KeyValue),
  prev_kv: one(3, () => KeyValue),
});
export type Event = MessageOf<typeof Event>;

export const WatchCreateRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  start_revision: int64(3),
  progress_notify: bool(4),
  filters: many(enumeration(5, ["NOPUT", "NODELETE"])),
  prev_kv: bool(6),
  watch_id: id(7),
  fragment: bool(8),
});
export type WatchCreateRequest = MessageOf<typeof WatchCreateRequest>;
const WatchCancelRequest = message({ watch_id: id(1) });
const WatchProgressRequest = message({});
export const WatchRequest = message({
  create_request: one(1, () => WatchCreateRequest),
  cancel_request: one(2, () => WatchCancelRequest),
  progress_request: one(3, () => WatchProgressRequest),
});
export const WatchResponse = message({
  header,
  watch_id: id(2),
  created: bool(3),
  canceled: bool(4),
  compact_revision: int64(5),
  cancel_reason: string(6),
  fragment: bool(7),
  events: many(one(11, () => Event)),
});
export type WatchResponse = MessageOf<typeof WatchResponse>;

export const RangeStreamResponse = message({ range_response: one(1, () => RangeResponse) });

/** Random requests of the KV service about few keys, so that most of them have something to do with those before. */
import {
  type Compare,
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  HeaderOnlyResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../src/protocols/etcd/proto/kv_messages.ts";
import type { Fields, MessageType } from "../../../src/protocols/etcd/proto/schema.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { bytes } from "./etcd_cluster.ts";

export interface RandomCall {
  readonly path: string;
  readonly types: readonly [MessageType<Fields>, MessageType<Fields>];
  readonly request: object;
}

const keys = ["a", "a1", "a2", "b", "b1", "c", "\0", "\0a", "z"] as const;
const ends = ["", "", "", "b", "c", "a2", "a"] as const;
const values = ["", "1", "2", "x"] as const;
/** All that inner transactions delete, and what they never put: the one may not follow the other here, where etcd lets it. */
const deletedInside = "\0";
const noOperation: RequestOp = {
  ...{ request_range: null, request_put: null, request_delete_range: null, request_txn: null },
};

/** `leases`: some that there are; one that there is not is used as well. */
export class RandomRequests {
  /** Of the store: requests name those near it. */
  revision = 1;
  private readonly random: ReturnType<typeof seededRandom>;
  private readonly leases: readonly number[];
  /** Such a request has no other error that depends on the state, because etcd and proa check in different orders. */
  private mayUseMissingLease = false;

  constructor(seed: number, leases: readonly number[]) {
    this.random = seededRandom(seed);
    this.leases = [0, 0, 0, ...leases];
  }

  next(): RandomCall {
    this.mayUseMissingLease = this.isOneOf(6);
    const [method, types, request] = this.call();
    return { path: `etcdserverpb.KV/${method}`, types, request };
  }

  private call(): readonly [string, readonly [MessageType<Fields>, MessageType<Fields>], object] {
    const kind = this.random.integer(0, 19);
    if (kind < 7) return ["Range", [RangeRequest, RangeResponse], this.range()];
    if (kind < 11) return ["Put", [PutRequest, PutResponse], this.put()];
    if (kind < 12) return ["DeleteRange", [DeleteRangeRequest, DeleteRangeResponse], this.deletion()];
    if (kind < 19) return ["Txn", [TxnRequest, TxnResponse], this.txn(0)];
    const revision = Math.max(2, this.revision - this.random.integer(0, 5));
    return ["Compact", [CompactionRequest, HeaderOnlyResponse], { revision, physical: true }];
  }

  private pick<T>(list: readonly T[]): T {
    return list[this.random.integer(0, list.length - 1)] as T;
  }

  /** Whether one of `count` comes up. */
  private isOneOf(count: number): boolean {
    return this.random.integer(1, count) === 1;
  }

  /** Mostly 0: none. */
  private near(): number {
    return this.isOneOf(4) ? Math.max(0, this.revision + 1 - this.random.integer(0, 11)) : 0;
  }

  private keyRange(): { readonly key: Uint8Array; readonly range_end: Uint8Array } {
    return { key: bytes(this.pick(keys)), range_end: bytes(this.pick(ends)) };
  }

  private range(): RangeRequest {
    const isFiltered = this.isOneOf(3);
    const bound = (): number => (isFiltered ? this.near() : 0);
    return {
      ...this.keyRange(),
      limit: this.pick([0, 0, 1, 2, 3]),
      revision: this.mayUseMissingLease ? 0 : this.near(),
      sort_order: this.pick([0, 0, 1, 2]),
      sort_target: this.random.integer(0, 4),
      keys_only: this.isOneOf(4),
      count_only: this.isOneOf(6),
      serializable: this.isOneOf(4),
      ...{ min_mod_revision: bound(), max_mod_revision: bound() },
      ...{ min_create_revision: bound(), max_create_revision: bound() },
    };
  }

  private put(isInner = false): PutRequest {
    const kept = this.mayUseMissingLease ? "" : this.pick(["value", "lease", "", "", ""]);
    const leases = this.mayUseMissingLease ? [0, 4242] : this.leases;
    const [ignore_value, ignore_lease] = [kept === "value", kept === "lease"];
    const value = ignore_value && !this.isOneOf(6) ? "" : this.pick(values);
    const lease = ignore_value || (ignore_lease && !this.isOneOf(6)) ? 0 : this.pick(leases);
    const key = bytes(this.pick(isInner ? keys.filter((one) => one !== deletedInside) : keys));
    return { key, value: bytes(value), lease, prev_kv: this.isOneOf(2), ignore_value, ignore_lease };
  }

  private deletion(isInner = false): DeleteRangeRequest {
    const range = isInner ? { key: bytes(deletedInside), range_end: bytes("") } : this.keyRange();
    return { ...range, prev_kv: this.isOneOf(2) };
  }

  private comparison(): Compare {
    const target = this.random.integer(0, 4);
    return {
      ...{ ...this.keyRange(), result: this.random.integer(0, 3), target },
      version: target === 0 ? this.random.integer(0, 3) : 0,
      create_revision: target === 1 ? this.near() : 0,
      mod_revision: target === 2 ? this.near() : 0,
      value: bytes(target === 3 ? this.pick(values) : ""),
      lease: target === 4 ? this.pick(this.leases) : 0,
    };
  }

  private txn(depth: number): TxnRequest {
    const some = <T>(max: number, make: () => T): readonly T[] =>
      Array.from({ length: this.random.integer(0, max) }, make);
    const operation = (): RequestOp => this.operation(depth);
    return { compare: some(2, () => this.comparison()), success: some(3, operation), failure: some(3, operation) };
  }

  private operation(depth: number): RequestOp {
    const kind = this.random.integer(0, 9);
    if (kind < 4) return { ...noOperation, request_range: this.range() };
    if (kind < 7) return { ...noOperation, request_put: this.put(depth > 0) };
    if (kind < 8 || depth > 1) return { ...noOperation, request_delete_range: this.deletion(depth > 0) };
    return { ...noOperation, request_txn: this.txn(depth + 1) };
  }
}

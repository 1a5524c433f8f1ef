/**
 * The queue behind locks and elections, as etcd's client libraries implement it. Each contender has a key under a
 * common prefix, attached to its lease, and the oldest key is the holder.
 */
import { written } from "../../lib/byte_writer.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { ProaError } from "../../lib/errors.ts";
import { prefixEnd, successor } from "../../lib/key_order.ts";
import { ClientWork } from "../../service/work.ts";
import type { KeyPermission } from "../../service/keys/authorize_keys.ts";
import {
  type ChangesResponse,
  readChangesResponse,
  readGetResponse,
  readTxnResult,
  writeDelete,
  writeGet,
  writePut,
  writeTxn,
  writeTxnQuery,
} from "../../wire/mod.ts";
import type { KeyRange, RangeItem } from "../../wire/mod.ts";
import { done } from "./commands.ts";
import type { EtcdContext } from "./context.ts";
import { EtcdError, statusOfError } from "./errors.ts";
import { ensurePermitted } from "./key_permissions.ts";
import { keyValueOf, leaseOf, noBytes } from "./key_values.ts";
import { grant } from "./lease_service.ts";
import type { KeyValue } from "./proto/kv_messages.ts";
import type { Fields, Id, MessageType } from "./proto/schema.ts";
import { RangeReader, atCurrentRevision } from "./ranges.ts";
import { type RpcCall, type UnaryHandler, unary, type UnaryRpc } from "./rpc.ts";
import type { StoreAccess } from "./store_access.ts";

export type QueueCall = Pick<RpcCall, "context" | "client">;

/** The lease TTL for a contender that supplies no lease, as in etcd. Seconds. */
const ttl = 60;
/** The timeout of one poll for changes. Milliseconds. */
const waitMs = 60_000;

/**
 * A unary call. In etcd these services are clients of the other services, so an error keeps its text but gets the code
 * UNKNOWN.
 */
export function queueCall<Q extends Fields, S extends Fields>(
  paths: readonly [string, ...string[]],
  request: MessageType<Q>,
  response: MessageType<S>,
  handle: UnaryHandler<Q, S>,
): UnaryRpc {
  return unary(paths, request, response, async (message, call) => {
    try {
      return await handle(message, call);
    } catch (error) {
      throw toUnknownError(error, call.context);
    }
  });
}

export function toUnknownError(error: unknown, { user }: EtcdContext): unknown {
  const status = statusOfError(error, user);
  return status === null ? error : new EtcdError(grpcCodes.unknown, status.message);
}

/** Tracks whether the client of a call is still connected. Must be created before the first await. */
export class ClientLiveness {
  isDisconnected = false;
  private wake: () => void = () => undefined;

  readonly disconnect = (): void => {
    this.isDisconnected = true;
    this.wake();
  };

  /**
   * Runs `read` within the memory budget. Each read has a reservation of its own, because the call may wait for hours
   * between two reads. Null if the client has disconnected.
   */
  async read<T>({ context, client }: QueueCall, read: (store: StoreAccess) => Promise<T>): Promise<T | null> {
    if (this.isDisconnected) return null;
    using memory = context.service.memory.open(new ClientWork(context.user, client));
    this.wake = () => memory.abandon();
    const result = await read(context.store.within(memory)).catch((error: unknown) => {
      if (this.isDisconnected && error instanceof ProaError) return null;
      throw error;
    });
    return memory.isAbandoned ? null : result;
  }

  /** The next changes in a range after `revision`; null if the client disconnects or the poll times out. */
  changes({ poll, user: caller }: EtcdContext, range: KeyRange, revision: number): Promise<ChangesResponse | null> {
    if (this.isDisconnected) return Promise.resolve(null);
    const from = { revision: revision + 1, skip: 0 };
    const query = { kind: "changes", from, only: null, previous: false, ...range } as const;
    return new Promise((resolve, reject) => {
      const cancel = poll({ query, timeoutMs: waitMs, caller }, (outcome) => {
        if (outcome.kind === "failed") reject(outcome.error);
        else resolve(readChangesResponse(new Uint8Array(outcome.body)));
      });
      this.wake = () => {
        cancel();
        resolve(null);
      };
    });
  }
}

/** A key in a queue. */
export interface Waiter {
  readonly key: Uint8Array;
  /** The revision that created it. */
  readonly revision: number;
  readonly lease: Id;
  /** The previous value of the key; null if the key is new. */
  readonly valueBefore: Uint8Array | null;
  /** The store's revision when the key was created or found. */
  readonly storeRevision: number;
}

/**
 * Joins the end of the queue. A lease has one position in each queue, and keeps it. A client without a lease gets a new
 * lease.
 */
export async function enqueue(
  context: EtcdContext,
  name: Uint8Array,
  entry: { readonly lease: Id; readonly value: Uint8Array },
): Promise<Waiter> {
  const { store } = context;
  await ensurePermitted(context, permissionsToContend(name, entry.lease));
  const lease = entry.lease === 0 ? (await grant(context, { TTL: ttl, ID: 0 })).ID : entry.lease;
  const key = keyIn(name, lease.toString(16));
  const then = written(writePut, { key, value: entry.value, lease: leaseOf(lease), ifRevision: null });
  const otherwise = written((writer) => writeTxnQuery(writer, written(writeGet, key)));
  const compare = [{ key, target: "create_revision", relation: "=", operand: 0 }] as const;
  const result = done(await store.run((writer) => writeTxn(writer, { compare, then, else: otherwise })));
  const [found] = readTxnResult(result.body ?? noBytes).operations;
  const before = found?.kind === "query" ? readGetResponse(new ByteReader(found.answer)).state : null;
  const { revision: storeRevision } = result;
  return {
    key,
    lease,
    revision: before?.createRevision ?? storeRevision,
    valueBefore: before?.value ?? null,
    storeRevision,
  };
}

/** A contender reads the whole queue and writes its own key. The key for a new lease can end in any hexadecimal ID. */
function permissionsToContend(name: Uint8Array, lease: Id): readonly KeyPermission[] {
  return [
    { kind: "range", access: "read", range: queueOf(name) },
    lease === 0
      ? { kind: "range", access: "write", range: { start: keyIn(name, "1"), end: keyIn(name, "g") } }
      : { kind: "key", access: "write", key: keyIn(name, lease.toString(16)) },
  ];
}

/**
 * Resolves to true once all older keys in the queue are deleted. If the client disconnects first or loses its key,
 * deletes the key and resolves to false.
 */
export async function waitForTurn(
  call: QueueCall,
  name: Uint8Array,
  { waiter, liveness }: { readonly waiter: Waiter; readonly liveness: ClientLiveness },
): Promise<boolean> {
  const { context } = call;
  for (;;) {
    const position = await liveness.read(call, (store) => positionOf(store, name, waiter));
    if (position === null) break;
    const { isQueued, keyBefore, revision } = position;
    if (!isQueued) return false;
    if (keyBefore === null) return true;
    await changesOf(context, keyBefore, { revision, liveness });
  }
  // Another call with the same lease may have created the key again.
  const { key, revision } = waiter;
  const compare = [{ key, target: "create_revision", relation: "=", operand: revision }] as const;
  const then = written(writeDelete, { key, ifRevision: null });
  await context.store.run((writer) => writeTxn(writer, { compare, then, else: noBytes }));
  return false;
}

async function positionOf(
  store: StoreAccess,
  name: Uint8Array,
  waiter: Waiter,
): Promise<{ readonly isQueued: boolean; readonly keyBefore: Uint8Array | null; readonly revision: number }> {
  return atCurrentRevision(store, async () => {
    const reader = new RangeReader(store, "linearizable", null);
    let isQueued = false;
    const before = await selectKey(reader, name, (created, selected = 0) => {
      isQueued ||= created === waiter.revision;
      return selected <= created && created < waiter.revision;
    });
    return { isQueued, keyBefore: before?.key ?? null, revision: reader.revision };
  });
}

async function changesOf(
  context: EtcdContext,
  key: Uint8Array,
  { revision, liveness }: { readonly revision: number; readonly liveness: ClientLiveness },
): Promise<void> {
  try {
    await liveness.changes(context, { start: key, end: successor(key) }, revision);
  } catch (error) {
    // After a compaction, the next read decides.
    if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
  }
}

/** The oldest key of a queue with its value, and the revision at which it was read. */
export async function firstInQueue(
  store: StoreAccess,
  name: Uint8Array,
): Promise<{ readonly first: KeyValue | null; readonly revision: number }> {
  return atCurrentRevision(store, async () => {
    const reader = new RangeReader(store, "linearizable", null);
    const oldest = await selectKey(reader, name, (created, selected = Infinity) => created < selected);
    const [first = null] = await reader.withValues(oldest === null ? [] : [oldest]);
    return { first, revision: reader.revision };
  });
}

/**
 * Selects one key of a queue by its create revision and that of the key selected so far. Keeps no other key, because all
 * waiters may read the queue at once.
 */
async function selectKey(
  reader: RangeReader,
  name: Uint8Array,
  isBetter: (created: number, selected?: number) => boolean,
): Promise<KeyValue | null> {
  let selected: KeyValue | undefined;
  for await (const { items } of reader.pages(queueOf(name), { limit: null, keysOnly: true })) {
    let best: RangeItem | undefined;
    for (const item of items)
      if (isBetter(item.state.createRevision, best?.state.createRevision ?? selected?.create_revision)) best = item;
    if (best !== undefined) selected = { ...keyValueOf(new Uint8Array(best.key), best.state), value: noBytes };
  }
  return selected ?? null;
}

/** The keys of all contenders for `name`. */
export function queueOf(name: Uint8Array): KeyRange {
  const start = keyIn(name, "");
  return { start, end: prefixEnd(start) };
}

function keyIn(name: Uint8Array, suffix: string): Uint8Array {
  return Buffer.concat([name, Buffer.from(`/${suffix}`)]);
}

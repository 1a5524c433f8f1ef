/**
 * The calls that wait in the queue of a lock or an election. A call that fails or is cancelled deletes its key, which
 * would otherwise take the lock for a client that no longer waits.
 *
 * That deletion can be delayed until the client has called again with the same lease, and holds the lock. A call that finds
 * its key therefore writes it again, and a deletion applies only to the version that its own call has written. Such a
 * call may also share its key with an earlier call that still waits, so it leaves only if its client cancels it.
 *
 * A retry can also overtake the cancelled call, which would then write last and delete the retry's key. A call that another
 * write has overtaken therefore checks its client again, and no call writes an existing key while its client may be gone.
 *
 * A write of another value may be no call, but a `Proclaim` or a put. A call that leaves then deletes the key unless it is the
 * oldest, and a later call that has brought the other value joins the queue again.
 */
import { written } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import { compareBytes, successor } from "../../lib/key_order.ts";
import { mark } from "../../lib/simulation.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { ownCaller } from "../../service/access/access.ts";
import type { KeyPermission } from "../../service/keys/authorize_keys.ts";
import {
  type Comparison,
  readTurnResponse,
  readTxnResult,
  type Turn,
  type TurnQuery,
  writeDelete,
  writePut,
  writeTurnQuery,
  writeTxn,
} from "../../wire/mod.ts";
import { ClientLiveness } from "./client_liveness.ts";
import { done, readKey } from "./commands.ts";
import type { EtcdContext } from "./context.ts";
import { EtcdError } from "./errors.ts";
import { ensurePermitted } from "./key_permissions.ts";
import { leaseOf, noBytes } from "./key_values.ts";
import { grant } from "./lease_service.ts";
import { holdWaiter } from "./open_calls.ts";
import type { Id } from "./proto/schema.ts";
import { keyIn, NodeStoppingError, positionOf, predecessorOf, queueOf } from "./queue_keys.ts";
import type { RpcCall } from "./rpc.ts";
import type { StoreAccess } from "./store_access.ts";

/** The lease TTL for a contender that supplies no lease, as in etcd. Seconds. */
const ttl = 60;

export interface Contender {
  readonly name: Uint8Array;
  /** With 0, the contender gets a new lease. */
  readonly lease: Id;
  /** With null, a new key is empty, and an existing key keeps its value. */
  readonly value: Uint8Array | null;
}

/** A key in a queue. */
export interface Waiter {
  readonly key: Uint8Array;
  /** The revision that created it. */
  readonly revision: number;
  readonly lease: Id;
  /** The revision at which this call wrote the key. */
  readonly modRevision: number;
}

interface Joined extends Waiter {
  /** Whether this call created the key. */
  readonly isNew: boolean;
  /** The value that this call has written. */
  readonly value: Uint8Array;
  /** Whether the key had another value. */
  readonly hasReplacedValue: boolean;
}

/** The waiting calls of one etcd port. */
export class Contenders {
  private readonly calls = new Map<ClientLiveness, Promise<unknown>>();
  private isDraining = false;

  /** Joins the queue, and resolves once all older keys are deleted. A lease has one position in each queue. */
  async acquire(call: RpcCall, contender: Contender): Promise<Waiter> {
    this.rejectIfDraining();
    using _memory = holdWaiter(call, contender.name.length + (contender.value?.length ?? 0));
    const liveness = new ClientLiveness();
    call.onGone(liveness.disconnect);
    const isCancelled = (): boolean => liveness.isDisconnected && !this.isDraining;
    const acquiring = contend(call, contender, { liveness, isCancelled });
    this.calls.set(liveness, acquiring);
    const waiter = await acquiring.finally(() => this.calls.delete(liveness));
    if (waiter !== null) return waiter;
    this.rejectIfDraining();
    mark("etcd: lease of a waiter ended");
    throw new EtcdError(grpcCodes.unknown, "mutex: session is expired");
  }

  /** Fails all calls while this node can still delete their keys. Resolves once they have ended. */
  drain(): Promise<unknown> {
    this.isDraining = true;
    for (const liveness of this.calls.keys()) liveness.disconnect();
    return Promise.allSettled(this.calls.values());
  }

  private rejectIfDraining(): void {
    if (this.isDraining) throw new NodeStoppingError();
  }
}

/** Null if the client has disconnected, or its key was deleted. */
async function contend(
  call: RpcCall,
  contender: Contender,
  { liveness, isCancelled }: { readonly liveness: ClientLiveness; readonly isCancelled: () => boolean },
): Promise<Waiter | null> {
  const { context } = call;
  const queue = queueOf(contender.name);
  const join = async (): Promise<Joined | null> =>
    liveness.isDisconnected ? null : enqueue(call, contender, liveness);
  const waiter = await context.store.queues.run("write", queue, join);
  if (waiter === null) return null;
  const { key, revision: token } = waiter;
  const query = { kind: "turn", ...queue, key, token, lease: null, holders: 1 } as const;
  // The holder may call again, and then needs no poll, for which the node may have no room.
  let turn = waiter.isNew ? "waiting" : await readTurn(context.store, query);
  try {
    while (turn === "waiting" && !liveness.isDisconnected) turn = await awaitTurn(call, query, liveness);
  } finally {
    const isAbandoned = turn === "waiting" || liveness.isDisconnected;
    if (waiter.isNew ? isAbandoned : isCancelled()) await leave(context, waiter, query);
  }
  if (turn === "lost" && waiter.hasReplacedValue) return contend(call, contender, { liveness, isCancelled });
  return turn === "held" && !liveness.isDisconnected ? waiter : null;
}

/** Null if the client has disconnected, and this call has written nothing. */
async function enqueue(call: RpcCall, contender: Contender, liveness: ClientLiveness): Promise<Joined | null> {
  const { context } = call;
  const { name, value, lease: requested } = contender;
  const { store } = context;
  await ensurePermitted(context, permissionsToContend(name, requested));
  const lease = requested === 0 ? (await grant(context, { TTL: ttl, ID: 0 })).ID : requested;
  const key = keyIn(name, lease.toString(16));
  const put = { key, value: value ?? noBytes, lease: leaseOf(lease) };
  let isOvertaken = false;
  for (const retry = store.retries(); ; retry()) {
    const created = await store.runOnce((writer) => writePut(writer, { ...put, ifRevision: 0 }));
    if (created.status !== "preconditionFailed") {
      const { revision } = done(created);
      return { key, lease, revision, modRevision: revision, isNew: true, value: put.value, hasReplacedValue: false };
    }
    const { state } = await readKey(store, key);
    const hasWaited = await liveness.resolveDoubt(call);
    if (liveness.isDisconnected) return null; // the key may be that of a retry
    if (state === null || hasWaited) continue;
    // A second attempt does not conflict with concurrent calls, unless a value must be kept. The mod revision is not
    // that of the read, because a busy node may handle that response before a cancellation that came earlier.
    const condition =
      !isOvertaken || (value === null && state.value.length > 0)
        ? ({ target: "mod_revision", operand: created.modRevision } as const)
        : ({ target: "create_revision", operand: state.createRevision } as const);
    const newValue = value ?? state.value;
    const then = written(writePut, { ...put, value: newValue, ifRevision: null });
    const rewritten = await runIf(store, [{ key, relation: "=", ...condition }], then);
    if (rewritten === null) {
      isOvertaken = true;
      continue;
    }
    return {
      key,
      lease,
      revision: state.createRevision,
      modRevision: rewritten,
      isNew: false,
      value: newValue,
      hasReplacedValue: compareBytes(newValue, state.value) !== 0,
    };
  }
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

/** One step of the wait. */
async function awaitTurn(call: RpcCall, query: TurnQuery, liveness: ClientLiveness): Promise<Turn> {
  const { context } = call;
  const { router, group } = context.service;
  const turn = await liveness.turn(context, query);
  if (turn === null) return awaitPredecessor(call, query, liveness);
  if (turn !== "waiting" || liveness.isDisconnected || !router.outages.has(group)) return turn;
  // A node that is cut off would never see the turn. The read then fails, and the client can try another node.
  return readTurn(context.store, query);
}

/** Reads the whole of a queue that is too long for the store to order. */
async function awaitPredecessor(call: RpcCall, query: TurnQuery, liveness: ClientLiveness): Promise<Turn> {
  const position = await liveness.read(call, (store) => positionOf(store, query));
  if (position === null) return "waiting";
  const { turn, before, revision } = position;
  if (turn !== "waiting" || before === null) return turn;
  const { key } = before;
  await liveness.changes(call.context, { start: key, end: successor(key) }, revision).catch((error: unknown) => {
    // After a compaction, the next read decides.
    if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
  });
  return turn;
}

async function readTurn(store: StoreAccess, query: TurnQuery): Promise<Turn> {
  const { turn } = readTurnResponse(await store.read((writer) => writeTurnQuery(writer, query), 1));
  return turn ?? (await positionOf(store, query)).turn;
}

/** If the key cannot be deleted, it ends with its lease. */
async function leave({ store, service }: EtcdContext, waiter: Joined, query: TurnQuery): Promise<void> {
  if (!service.spaces.has(service.group)) return;
  try {
    await deleteKey(store, waiter, query).catch((error: unknown) => {
      // The client's token may have expired during the wait, or its permission may have been revoked.
      if (error instanceof ProaError && error.exit === 8) return deleteKey(store.as(ownCaller), waiter, query);
      throw error;
    });
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
  }
}

async function deleteKey(store: StoreAccess, waiter: Joined, query: TurnQuery): Promise<void> {
  const { key, modRevision, isNew } = waiter;
  const writtenAt = (operand: number): Comparison => ({ key, target: "mod_revision", relation: "=", operand });
  const remove = written(writeDelete, { key, ifRevision: null });
  if (isNew && (await runIf(store, [writtenAt(modRevision)], remove)) !== null) return;
  // Another call may hold the lock with this key, but not while an older key exists.
  for (;;) {
    const { state } = await readKey(store, key);
    if (state?.createRevision !== waiter.revision) return;
    const isOfRetry = state.modRevision !== modRevision && compareBytes(state.value, waiter.value) === 0;
    if (isOfRetry) return;
    const before = await predecessorOf(store, query);
    if (before === null) return;
    const waits = {
      key: before.key,
      target: "create_revision",
      relation: "=",
      operand: before.create_revision,
    } as const;
    if ((await runIf(store, [writtenAt(state.modRevision), waits], remove)) !== null) return;
  }
}

/** Returns the revision of the write; null if a comparison has failed. */
async function runIf(store: StoreAccess, compare: readonly Comparison[], then: Uint8Array): Promise<number | null> {
  const result = done(await store.runOnce((writer) => writeTxn(writer, { compare, then, else: noBytes })));
  return readTxnResult(result.body ?? noBytes).succeeded ? result.revision : null;
}

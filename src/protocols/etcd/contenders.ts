/**
 * The calls that wait in the queue of a lock or an election. A call that fails or is cancelled deletes its key, which
 * would otherwise take the lock for a client that no longer waits.
 *
 * It does so before it responds, and never afterwards: the client may then call again with the same lease, and a late
 * deletion would end the lock of that call.
 */
import { written } from "../../lib/byte_writer.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { ProaError } from "../../lib/errors.ts";
import { successor } from "../../lib/key_order.ts";
import { mark } from "../../lib/simulation.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { ownCaller } from "../../service/access/access.ts";
import type { KeyPermission } from "../../service/keys/authorize_keys.ts";
import {
  type CommandResult,
  nullIfUnknownToNode,
  readGetResponse,
  readTurnResponse,
  readTxnResult,
  type Turn,
  type TurnQuery,
  writeDelete,
  writeGet,
  writePut,
  writeTurnQuery,
  writeTxn,
  writeTxnQuery,
} from "../../wire/mod.ts";
import { ClientLiveness } from "./client_liveness.ts";
import { done } from "./commands.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { EtcdError, etcdError } from "./errors.ts";
import { ensurePermitted } from "./key_permissions.ts";
import { leaseOf, noBytes } from "./key_values.ts";
import { grant } from "./lease_service.ts";
import { holdWaiter } from "./open_calls.ts";
import type { Id } from "./proto/schema.ts";
import { keyIn, positionOf, queueOf } from "./queue_keys.ts";
import type { RpcCall } from "./rpc.ts";
import type { Append, StoreAccess } from "./store_access.ts";

/** The lease TTL for a contender that supplies no lease, as in etcd. Seconds. */
const ttl = 60;

export interface Contender {
  readonly name: Uint8Array;
  /** With 0, the contender gets a new lease. */
  readonly lease: Id;
  readonly value: Uint8Array;
  /** Runs before the wait, if the key already existed with another value. */
  readonly replaceValue?: (waiter: Waiter) => Promise<unknown>;
}

/** A key in a queue. */
export interface Waiter {
  readonly key: Uint8Array;
  /** The revision that created it. */
  readonly revision: number;
  readonly lease: Id;
  /** The store's revision when the key was created or found. */
  readonly storeRevision: number;
}

interface Joined extends Waiter {
  /** The value of a key that this call found; null if this call created the key. */
  readonly valueBefore: Uint8Array | null;
}

/** The waiting calls of one etcd port. */
export class Contenders {
  private readonly calls = new Map<ClientLiveness, Promise<unknown>>();
  private isDraining = false;

  /** Joins the queue, and resolves once all older keys are deleted. A lease has one position in each queue. */
  async acquire(call: RpcCall, contender: Contender): Promise<Waiter> {
    this.rejectIfDraining();
    using _memory = holdWaiter(call, contender.name.length + contender.value.length);
    const liveness = new ClientLiveness();
    call.onGone(liveness.disconnect);
    const acquiring = contend(call, contender, liveness);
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
    if (this.isDraining) throw etcdError("stopped");
  }
}

/** Null if the client has disconnected, or its key was deleted. */
async function contend(call: RpcCall, contender: Contender, liveness: ClientLiveness): Promise<Waiter | null> {
  const { context } = call;
  const { name, value, replaceValue } = contender;
  const queue = queueOf(name);
  const join = async (): Promise<Joined | null> => (liveness.isDisconnected ? null : enqueue(context, contender));
  const waiter = await context.store.queues.run("write", queue, join);
  if (waiter === null) return null;
  const { key, revision: token, valueBefore } = waiter;
  const query = { kind: "turn", ...queue, key, token, lease: null, holders: 1 } as const;
  if (valueBefore !== null) {
    if (Buffer.compare(valueBefore, value) !== 0) await replaceValue?.(waiter);
    // An earlier call may hold the lock with this key, and the failure of this call must not release it.
    const turn = await readTurn(context.store, query);
    if (turn !== "waiting") return turn === "held" ? waiter : null;
  }
  let turn: Turn = "waiting";
  try {
    while (turn === "waiting" && !liveness.isDisconnected) turn = await awaitTurn(call, query, liveness);
  } finally {
    if (turn === "waiting" || liveness.isDisconnected) await leave(context.store, waiter);
  }
  return turn === "held" && !liveness.isDisconnected ? waiter : null;
}

async function enqueue(context: EtcdContext, { name, value, lease: requested }: Contender): Promise<Joined> {
  await ensurePermitted(context, permissionsToContend(name, requested));
  const lease = requested === 0 ? (await grant(context, { TTL: ttl, ID: 0 })).ID : requested;
  const key = keyIn(name, lease.toString(16));
  const then = written(writePut, { key, value, lease: leaseOf(lease), ifRevision: null });
  const otherwise = written((writer) => writeTxnQuery(writer, written(writeGet, key)));
  const compare = [{ key, target: "create_revision", relation: "=", operand: 0 }] as const;
  const revisionBefore = headerOf(context).revision;
  const { result, isRepeated } = await runRepeatable(context.store, (writer) =>
    writeTxn(writer, { compare, then, else: otherwise }),
  );
  const [found] = readTxnResult(done(result).body ?? noBytes).operations;
  const before = found?.kind === "query" ? readGetResponse(new ByteReader(found.answer)).state : null;
  const revision = before?.createRevision ?? result.revision;
  const isFromFirstAttempt = isRepeated && revision > revisionBefore;
  const valueBefore =
    before === null || (isFromFirstAttempt && Buffer.compare(before.value, value) === 0) ? null : before.value;
  return { key, lease, revision, valueBefore, storeRevision: result.revision };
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

/** Runs a command that is safe to repeat. After an unknown outcome, it is sent again for one more request timeout. */
async function runRepeatable(
  store: StoreAccess,
  append: Append,
): Promise<{ readonly result: CommandResult; readonly isRepeated: boolean }> {
  let unknown: { readonly error: ProaError; readonly retry: () => void } | null = null;
  for (;;) {
    try {
      unknown?.retry();
      return { result: await store.run(append), isRepeated: unknown !== null };
    } catch (error) {
      // The rejection of a repeat says nothing about the first attempt.
      if (!(error instanceof ProaError) || error.applied === "no") throw unknown?.error ?? error;
      mark("etcd: write of a contender repeated");
      unknown ??= { error, retry: store.retries() };
    }
  }
}

/** One step of the wait. */
async function awaitTurn(call: RpcCall, query: TurnQuery, liveness: ClientLiveness): Promise<Turn> {
  const { context } = call;
  const { router, group } = context.service;
  const turn = await liveness.turn(context, query).catch(nullIfUnknownToNode);
  if (turn === null) return awaitPredecessor(call, query, liveness);
  if (turn !== "waiting" || liveness.isDisconnected || !router.outages.has(group)) return turn;
  // A node that is cut off would never see the turn. The read then fails, and the client can try another node.
  return readTurn(context.store, query);
}

/** Reads the whole queue. Compatibility (0.6.0): the hosts of a space cannot wait for a turn. */
async function awaitPredecessor(call: RpcCall, query: TurnQuery, liveness: ClientLiveness): Promise<Turn> {
  const position = await liveness.read(call, (store) => positionOf(store, query));
  if (position === null) return "waiting";
  const { turn, keyBefore: key, revision } = position;
  if (turn !== "waiting" || key === null) return turn;
  await liveness.changes(call.context, { start: key, end: successor(key) }, revision).catch((error: unknown) => {
    // After a compaction, the next read decides.
    if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
  });
  return turn;
}

async function readTurn(store: StoreAccess, query: TurnQuery): Promise<Turn> {
  const response = await store
    .read((writer) => writeTurnQuery(writer, query), 1)
    .then(readTurnResponse, nullIfUnknownToNode);
  return response?.turn ?? (await positionOf(store, query)).turn;
}

/** If the key cannot be deleted, it ends with its lease. */
async function leave(store: StoreAccess, { key, revision }: Waiter): Promise<void> {
  // Another call with the same lease may have created the key again.
  const compare = [{ key, target: "create_revision", relation: "=", operand: revision }] as const;
  const then = written(writeDelete, { key, ifRevision: null });
  const remove: Append = (writer) => writeTxn(writer, { compare, then, else: noBytes });
  try {
    await runRepeatable(store, remove).catch((error: unknown) => {
      // The client's token may have expired during the wait, or its permission may have been revoked.
      if (error instanceof ProaError && error.exit === 8) return runRepeatable(store.as(ownCaller), remove);
      throw error;
    });
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
  }
}

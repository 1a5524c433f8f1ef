/**
 * The queue of a lock: keys under the lock's prefix, ordered by creation, each in a session of its owner. The first keys
 * hold the lock. Every other owner watches for the deletion of an earlier key.
 */
import { isShortTimeout } from "../call_errors.ts";
import { abortAt } from "../../lib/deadlines.ts";
import { anySignal } from "../../lib/signals.ts";
import { pause } from "../../lib/sleep.ts";
import { featureLevels } from "../../wire/mod.ts";
import type { CallOptions } from "../calls.ts";
import { isOtherHistory } from "../history_pin.ts";
import { bytesOf, type Bytes, type KeyValue } from "../keys/key_value.ts";
import { putOperation } from "../keys/operations.ts";
import { txnOperation } from "../keys/txn.ts";
import { NotAppliedError } from "../outcomes.ts";
import { backoffMs } from "../retry.ts";
import { describeHolders, lockOf, type LockState } from "./lock_entries.ts";
import { lockKeyOf, readLockKeys } from "./lock_listing.ts";
import { isPassing, type LeaseSession, type LeaseSessions } from "./session.ts";
import type { WaitLimit } from "./wait_limit.ts";

export interface LockRequest {
  readonly name: string;
  readonly prefix: string;
  readonly holders: number;
  readonly value: Bytes;
  readonly limit: WaitLimit;
  readonly onWaiting: ((lock: LockState) => void) | undefined;
}

/** `lost`: the entry or its lease has vanished, and the client must start again. */
export type Turn = "held" | "taken" | "lost";

/** How long a waiter that has timed out tries to find out the holder. Milliseconds. */
const holderLookupMs = 1000;
/** An entry is watched from this age on, so that a lock that is held briefly costs no further request. Milliseconds. */
const watchDelayMs = 20;

/** An entry in the queue of a lock. */
export class QueueEntry {
  readonly key: string;
  /** The create revision of the key; 0 until the key exists. */
  token = 0;
  /** Cleared after its one call. */
  private onWaiting: LockRequest["onWaiting"];

  constructor(
    readonly session: LeaseSession,
    private readonly request: LockRequest,
    private readonly sessions: LeaseSessions,
  ) {
    this.key = `${request.prefix}${session.lease.id}`;
    this.onWaiting = request.onWaiting;
  }

  /** Joins the end of the queue. Returns false if that took so long that the lease has already expired. */
  async join(): Promise<boolean> {
    const { session, request } = this;
    const command = { key: bytesOf(this.key), value: bytesOf(request.value, "value"), lease: session.lease.id };
    const operation = putOperation({ ...command, ifRevision: 0 });
    const { status, modRevision } = await this.sessions.client.run(operation, session.pin.add(request.limit.call));
    if (status === "ok") void this.guard(modRevision);
    return status === "ok";
  }

  /** Joins the queue only as a holder. An entry that has to leave again could make another client skip a free lock. */
  async tryTurn(): Promise<Turn> {
    const { key, session } = this;
    const { prefix, holders, value, limit } = this.request;
    for (;;) {
      const { queue, revision } = await this.queue({ ...limit.call, keysOnly: true });
      if (queue.length >= holders) return "taken";
      // Compatibility (0.1.0): its clusters cannot compare a range, and a lock must not raise their feature level.
      if (this.sessions.router.level < featureLevels.ranges) break;
      const operation = txnOperation({
        if: [{ every: { prefix }, createRevision: revision + 1, is: "<" }],
        then: [{ put: key, value, lease: session.lease.id }],
      });
      const result = await this.sessions.client.run(operation, session.pin.add(limit.call));
      if (!result.succeeded) continue; // another client has joined since the read
      void this.guard(result.revision);
      return "held";
    }
    if (!(await this.join())) return "lost";
    return this.turnIn((await this.queue({ ...limit.call, keysOnly: true })).queue);
  }

  /** Waits in the queue. Rejects at the limit. */
  async waitForTurn(): Promise<Turn> {
    const { session } = this;
    const { clock } = this.sessions;
    const { limit } = this.request;
    const timeout = limit.deadline === Infinity ? null : abortAt(clock, limit.deadline);
    const { signal, unlink } = anySignal(limit.signal, timeout?.signal, session.ended);
    try {
      for (;;) {
        const turn = await this.awaitDeletion(signal).catch(async (error: unknown) => {
          if (signal.aborted || isOtherHistory(error) || !isPassing(error)) throw error;
          await pause(clock, backoffMs(1), { signal }); // the entry keeps its place while its session lasts
          return "taken" as const;
        });
        if (turn !== "taken") return turn;
      }
    } catch (error) {
      limit.signal?.throwIfAborted();
      if (timeout?.signal.aborted === true) throw await this.timeoutError();
      if (session.ended.aborted) return "lost";
      throw error;
    } finally {
      timeout?.cancel();
      unlink();
    }
  }

  /** Reads the queue. If the lock is taken, returns only after an earlier entry was deleted. */
  private async awaitDeletion(signal: AbortSignal): Promise<Turn> {
    const { session, onWaiting } = this;
    const { client, clock } = this.sessions;
    const { name, prefix, holders } = this.request;
    const timeoutMs = Math.max(1, session.validity.lostAt - clock.now());
    const { queue, revision } = await this.queue({ signal, timeoutMs, keysOnly: onWaiting === undefined });
    const turn = this.turnIn(queue);
    if (turn !== "taken") return turn;
    this.onWaiting = undefined;
    onWaiting?.(lockOf(name, queue.map(lockKeyOf), holders));
    // With several holders, any of them may release first. With one, it is enough to watch the predecessor.
    const watched = holders === 1 ? { key: lastOf(this.predecessorsIn(queue)).key } : { prefix };
    const changes = client.watch(watched, session.pin.add({ from: revision + 1, only: "delete", signal } as const));
    for await (const { events } of changes) if (events.length > 0) break;
    return turn;
  }

  /** Ends the session when its key is deleted or detached: the next client may then take the lock, or none ever. */
  private async guard(token: number): Promise<void> {
    const { key, session } = this;
    this.token = token;
    session.ownKey = { key, createRevision: token, isShared: false };
    await pause(this.sessions.clock, watchDelayMs, { closing: session.ended });
    await session.watchKey(key, async (item) => {
      if (item === null || !this.isOwn(item)) session.lose(await session.lossOfKey(item));
    });
  }

  private isOwn({ createRevision, lease }: KeyValue): boolean {
    return createRevision === this.token && lease === this.session.lease.id;
  }

  private turnIn(queue: readonly KeyValue[]): Turn {
    if (!queue.some((item) => this.isOwn(item))) return "lost";
    return this.predecessorsIn(queue).length < this.request.holders ? "held" : "taken";
  }

  private predecessorsIn<Item extends { readonly createRevision: number }>(queue: readonly Item[]): readonly Item[] {
    return queue.filter(({ createRevision }) => createRevision < this.token);
  }

  /** Names the holders. Reads the queue again, because a waiter watches only its predecessor. */
  private async timeoutError(): Promise<NotAppliedError> {
    const { name, prefix, holders, limit } = this.request;
    const lookup = readLockKeys(this.sessions.client, prefix, { timeoutMs: holderLookupMs, signal: limit.signal });
    const [keys] = await Promise.all([lookup.catch(() => []), this.session.abandon()]);
    const outage = keys.length === 0 ? this.sessions.router.outageError(`lock ${name}`) : null;
    if (outage !== null) return new NotAppliedError("WAIT_TIMEOUT", outage.message, outage.detail);
    const earlier = this.predecessorsIn(keys);
    const by = earlier.length === 0 ? "" : ` by ${describeHolders(lockOf(name, earlier, holders))}`;
    const isCutShort = by === "" && isShortTimeout(limit.timeoutMs);
    const problem = isCutShort ? "the timeout was too short" : `it was still held after ${limit.timeoutMs} ms${by}`;
    return new NotAppliedError("WAIT_TIMEOUT", `Cannot lock ${name}: ${problem}`);
  }

  /** All queue entries at one revision. */
  private async queue(
    limits: CallOptions & { readonly keysOnly: boolean },
  ): Promise<{ queue: readonly KeyValue[]; revision: number }> {
    const { client } = this.sessions;
    const { prefix } = this.request;
    const options = this.session.pin.add(limits);
    const { items, next, revision } = await client.range({ prefix }, options);
    if (next === null) return { queue: items, revision };
    const queue: KeyValue[] = [];
    for await (const item of client.scan({ prefix }, { ...options, revision })) queue.push(item);
    return { queue, revision };
  }
}

function lastOf(predecessors: readonly KeyValue[]): KeyValue {
  return predecessors.reduce((last, item) => (item.createRevision > last.createRevision ? item : last));
}

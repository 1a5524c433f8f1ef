/** Lease-based locks. See lock_queue.ts for the queue, and docs/guides/locks.md for the guarantees. */
import { percentEncode } from "../../lib/key_text.ts";
import { bytesOf, type Bytes } from "../keys/key_value.ts";
import { invalidCall } from "../outcomes.ts";
import { lockPrefix, type LockState, ownerValue } from "./lock_entries.ts";
import { LockWaiter, type LockDependencies, isTransient } from "./lock_queue.ts";
import type { Platform } from "../../runtime/platform.ts";
import { WaitLimit } from "./wait_limit.ts";
import { pause } from "../../lib/sleep.ts";

export interface LockOptions {
  /** How long the lock outlives a holder that vanishes, in milliseconds: at least 1000. Default: 15,000. */
  readonly ttlMs?: number | undefined;
  /** The maximum number of holders. All clients of the lock must use the same number. Default: 1. */
  readonly holders?: number | undefined;
  /** How long to wait for the lock, in milliseconds. Default: no limit, once the cluster has responded. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the wait, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** The value of this client's key in the queue, for others to read. Default: a description of this process. */
  readonly value?: Bytes | undefined;
  /** The program that the default value names. Other clients can read it. Default: the file name of the script. */
  readonly command?: string | undefined;
  /** Called when this client has joined the queue and must wait. Its own entry is among the waiters. */
  readonly onWaiting?: ((lock: LockState) => void) | undefined;
  /** Called after each renewal: {@link Lock.heldUntil} is later than before. */
  readonly onRenewed?: ((lock: Lock) => void) | undefined;
}

const nameBytesMax = 1024;
const ttlMsDefault = 15_000;
/** The pause between attempts to rejoin the queue. Milliseconds. */
const rejoinMs = 200;

/** A lock that is held. */
export class Lock {
  readonly name: string;
  /** The key that represents it in the store. */
  readonly key: string;
  /** A fencing token, higher than that of every earlier holder: the revision at which {@link key} was created. */
  readonly token: number;
  private readonly place: LockWaiter;

  constructor(name: string, waiter: LockWaiter) {
    this.name = name;
    this.key = waiter.key;
    this.token = waiter.token;
    this.place = waiter;
  }

  /**
   * Aborted when renewals have failed for so long that another client may soon acquire the lock. Stop the protected
   * work before {@link heldUntil}.
   */
  get lost(): AbortSignal {
    return this.place.lost;
  }

  /** The time until which the lock is guaranteed to be held, in `performance.now()` milliseconds. */
  get heldUntil(): number {
    return this.place.validity.expiresAt;
  }

  /** Throws LOCK_LOST if the lock is lost. Use it when timers may have been delayed. */
  check(): void {
    this.place.check();
  }

  /** Releases the lock. Idempotent. Rejects if the cluster does not respond; the lock then expires with its lease. */
  release(): Promise<void> {
    return this.place.leave();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/**
 * Waits for the lock `name`. Rejects with a {@link NotAppliedError} (WAIT_TIMEOUT on timeout), or with the signal's
 * reason.
 */
export async function acquireLock(
  name: string,
  options: LockOptions,
  dependencies: LockDependencies & { readonly platform: Platform },
): Promise<Lock> {
  const { ttlMs = ttlMsDefault, holders = 1, onRenewed, onWaiting } = options;
  const prefix = lockKeyPrefix(name);
  if (!(Number.isSafeInteger(holders) && holders > 0)) {
    throw invalidCall(`Cannot lock ${name}: ${holders} holders, not a positive integer`);
  }
  const limit = new WaitLimit(options, { clock: dependencies.clock, name });
  try {
    for (let hasWaited = false; ; hasWaited = true) {
      const { value = defaultValue(options, dependencies.platform) } = options;
      const waiter = await LockWaiter.take({ prefix, ttlMs, value, name }, { ...dependencies, limit }).catch(
        async (error: unknown) => {
          // Only the first attempt reports an unreachable cluster. A waiter outlasts an outage.
          if (!hasWaited || !isTransient(error) || dependencies.closing.aborted) throw error;
          const { clock, closing } = dependencies;
          await pause(clock, rejoinMs, { signal: limit.signal, closing }).catch(() => {
            throw limit.reasonFor(error);
          });
          return null;
        },
      );
      if (waiter !== null && (await waiter.waitForTurn({ name, prefix, holders, onWaiting }, limit))) {
        const lock = new Lock(name, waiter);
        waiter.onRenewed = () => onRenewed?.(lock);
        return lock;
      }
    }
  } finally {
    limit.end();
  }
}

function defaultValue({ command, holders = 1 }: LockOptions, platform: Platform): string {
  const identity = platform.identity?.();
  if (identity === undefined) return "";
  return ownerValue(
    { ...identity, command: command ?? identity.command, since: Math.round(platform.wallTime()) },
    holders,
  );
}

/** The prefix of the keys in the queue of the lock `name`. */
export function lockKeyPrefix(name: string): string {
  const bytes = bytesOf(name, "lock name");
  if (bytes.length > 0 && bytes.length <= nameBytesMax) return `${lockPrefix}${percentEncode(bytes)}/`;
  throw invalidCall(`Cannot lock: the name has ${bytes.length} bytes, not from 1 to ${nameBytesMax}`);
}

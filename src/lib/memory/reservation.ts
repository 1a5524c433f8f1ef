/** The part of the memory budget that one call holds. */
import { assert } from "../assert.ts";
import type { Use } from "./accounts.ts";
import type { Timers } from "../deadlines.ts";

/** On whose behalf memory is taken. */
export interface Work {
  /** The user, or else the IP address, in words that doctor can print. */
  readonly owner: string;
  /** Compared by identity. */
  readonly connection: object;
  /**
   * - `call` has a deadline.
   * - `stream` can wait without a limit, and so leaves room for calls.
   * - `forwarded` has had its turn on another node, which holds memory meanwhile. It waits only for other forwarded
   *   requests, because two nodes could otherwise wait for each other.
   */
  readonly kind: "call" | "stream" | "forwarded";
}

/** What a reservation and its holder use of `MemoryBudget`. */
interface Budget {
  readonly ports: { readonly clock: Timers & { defer(callback: () => void): void } };
  readonly exemptBytesMax: number;
  readonly hasSpareRoom: boolean;
  open(work: Work): Reservation;
  admitsNow(reservation: Reservation, bytes: number): boolean;
  enqueue(reservation: Reservation, bytes: number, callbacks: { onGranted(): void; resume(): void }): () => void;
  update(reservation: Reservation): void;
}

export class Reservation {
  bytes = 0;
  isClosed = false;
  /** Whether the client has gone. The work may finish with the memory that it gets at once, but waits for none. */
  isAbandoned = false;
  /** What the budget has counted for this reservation; null while it is exempt. Only the budget changes it. */
  charge: { readonly bytes: number; readonly use: Use; readonly owner: string } | null = null;
  private isHandedOver = false;
  /** Cancels each pending wait. */
  private waits: Set<() => void> | null = null;

  /** `work` may be replaced once the caller is identified. */
  constructor(
    readonly budget: Budget,
    public work: Work,
  ) {}

  get use(): Use {
    return this.waits !== null && this.waits.size > 0 ? "waiting" : this.isHandedOver ? "output" : "running";
  }

  /** Takes `bytes` more if that needs no wait. */
  tryTake(bytes: number): boolean {
    if (this.isClosed || !this.budget.admitsNow(this, bytes)) return false;
    this.add(bytes);
    return true;
  }

  /** Queues for `bytes` more. `done` is called in a later turn, with false once closed or abandoned. Returns a cancel function. */
  wait(bytes: number, done: (isGranted: boolean) => void): () => void {
    let isPending = true;
    const waits = (this.waits ??= new Set());
    const end = (isGranted: boolean): void => {
      if (isPending) done(isGranted && !this.isClosed);
    };
    const leave = (): void => {
      dequeue();
      waits.delete(abort);
      this.budget.update(this);
    };
    const abort = (): void => {
      leave();
      this.budget.ports.clock.defer(() => end(false));
    };
    let grantedBytes = 0;
    const dequeue = this.budget.enqueue(this, bytes, {
      onGranted: () => {
        waits.delete(abort);
        this.add((grantedBytes = bytes));
      },
      resume: () => {
        grantedBytes = 0;
        end(true);
      },
    });
    waits.add(abort);
    if (this.isClosed || this.isAbandoned) abort();
    else this.budget.update(this);
    return () => {
      isPending = false;
      leave();
      this.give(grantedBytes);
      grantedBytes = 0;
    };
  }

  /** Takes `bytes` more. Resolves with false at `deadline`, or if the reservation is closed. */
  async take(bytes: number, deadline = Infinity): Promise<boolean> {
    if (this.tryTake(bytes)) return true;
    return new Promise((resolve) => {
      const cancel = this.wait(bytes, (isGranted) => {
        cancelTimer?.();
        resolve(isGranted);
      });
      const expire = (): void => {
        cancel();
        resolve(false);
      };
      const cancelTimer = deadline === Infinity ? null : this.budget.ports.clock.at(deadline, expire);
    });
  }

  /** Counts memory that is in use already. The next request of this reservation waits if that was too much. */
  add(bytes: number): void {
    this.isHandedOver = false;
    this.resize(this.bytes + bytes);
  }

  give(bytes: number): void {
    if (bytes > 0) this.resize(Math.max(0, this.bytes - bytes));
  }

  /** Gives back everything beyond `bytes`. */
  shrinkTo(bytes: number): void {
    this.give(this.bytes - bytes);
  }

  /**
   * Declares that the memory now waits for the client, until more is taken. It then counts as output of the connection,
   * which may be closed if the client reads too slowly. Work must never wait for a client without this call.
   */
  handOver(): void {
    this.isHandedOver = true;
    this.budget.update(this);
  }

  abandon(): void {
    this.isAbandoned = true;
    if (this.waits !== null) for (const abort of this.waits) abort();
  }

  /** Idempotent. */
  close(): void {
    if (this.isClosed) return;
    this.resize(0);
    this.isClosed = true;
    if (this.waits !== null) for (const abort of this.waits) abort();
  }

  /** Closes at the end of the turn. By then a response has reached its connection, which counts it as output. */
  closeAfterTurn(): void {
    if (this.charge === null) this.close();
    else this.budget.ports.clock.defer(() => this.close());
  }

  private resize(bytes: number): void {
    if (this.isClosed) return;
    assert(bytes >= 0, "a reservation has a negative size");
    this.bytes = Math.ceil(bytes);
    if (this.charge !== null || bytes > this.budget.exemptBytesMax) this.budget.update(this);
  }
}

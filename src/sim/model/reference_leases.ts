/** The leases of the reference store: which exist, when they started in simulation time, and when they may end. */
import type { Millis } from "../../raft/mod.ts";
import type { LeaseResponse } from "../workload/lease_commands.ts";
import { driftMax } from "../run/plan.ts";
import { check } from "../run/violation.ts";

interface Lease {
  readonly id: number;
  readonly ttlMs: number;
  /** Ends with its last key. */
  readonly bound: boolean;
  /** The sequence number of its grant or latest renewal. */
  renewal: number;
  /** When the first node began to apply that grant or renewal. No client counts from a later time. */
  startedAt: Millis;
}

export class ReferenceLeases {
  private readonly byId = new Map<number, Lease>();
  /** How many grants and renewals there were. */
  private sequence = 0;
  /** When the first node began to apply the current entry, and when the first finished. */
  private entry: { readonly startedAt: Millis; readonly endedAt: Millis } = { startedAt: 0, endedAt: 0 };
  private nextStartedAt: Millis | null = null;

  /** With `clocksJump`, clock error is unbounded, so the time at which a lease may end is unknown. */
  constructor(private readonly clocksJump: boolean) {}

  get size(): number {
    return this.byId.size;
  }

  /** A node begins to apply the next entry. It counts a lease from the slice that grants or renews it. */
  onApplying(now: Millis): void {
    this.nextStartedAt ??= now;
  }

  /** The next entry becomes the current one. */
  onApplied(now: Millis): void {
    this.entry = { startedAt: this.nextStartedAt ?? now, endedAt: now };
    this.nextStartedAt = null;
  }

  has(id: number): boolean {
    return this.byId.has(id);
  }

  /** Returns null if a lease with this id exists. */
  grant(id: number, ttlMs: number, bound: boolean): (LeaseResponse & { readonly kind: "granted" }) | null {
    if (this.byId.has(id)) return null;
    do this.sequence++;
    while (id === 0 && this.byId.has(this.sequence));
    const lease = {
      id: id === 0 ? this.sequence : id,
      ttlMs,
      bound,
      renewal: this.sequence,
      startedAt: this.entry.startedAt,
    };
    this.byId.set(lease.id, lease);
    return { kind: "granted", id: lease.id, ttlMs };
  }

  renew(id: number): LeaseResponse {
    const lease = this.byId.get(id);
    if (lease === undefined) return { kind: "missing", id };
    lease.renewal = ++this.sequence;
    lease.startedAt = this.entry.startedAt;
    return { kind: "granted", id, ttlMs: lease.ttlMs };
  }

  /** Whether a leader's expiry ends the lease; it does not if the lease was renewed since. Fails if it is early. */
  expires({ id, renewal }: { readonly id: number; readonly renewal: number }): boolean {
    const lease = this.byId.get(id);
    if (lease?.renewal !== renewal) return false;
    const elapsedMs = this.entry.endedAt - lease.startedAt;
    check(
      this.clocksJump || elapsedMs >= lease.ttlMs / (1 + driftMax) - 0.001,
      "lease",
      () => `lease ${id} of ${lease.ttlMs} ms ended after ${elapsedMs} ms`,
    );
    return true;
  }

  end(id: number): void {
    this.byId.delete(id);
  }

  /** Ends bound leases that have no keys attached. */
  endUnused(hasKeys: (id: number) => boolean): void {
    for (const { id, bound } of [...this.byId.values()]) if (bound && !hasKeys(id)) this.byId.delete(id);
  }
}

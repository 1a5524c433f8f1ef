/** The leases of the reference store: which exist, when they started in simulation time, and when they may end. */
import type { Millis } from "../../raft/mod.ts";
import type { LeaseAnswer } from "../workload/lease_commands.ts";
import { driftMax } from "../run/plan.ts";
import { check } from "../run/violation.ts";

interface Lease {
  readonly id: number;
  readonly ttlMs: number;
  /** Ends with its last key. */
  readonly bound: boolean;
  /** The sequence number of its grant or latest renewal. */
  renewal: number;
  /** When the first node applied that grant or renewal. No client counts from a later time. */
  begunAt: Millis;
}

export class ReferenceLeases {
  private readonly byId = new Map<number, Lease>();
  /** How many grants and renewals there were. */
  private counted = 0;
  /** The time of the entry that is being applied. */
  now: Millis = 0;

  /** With `clocksLeap`, clock error is unbounded, so the time at which a lease may end is unknown. */
  constructor(private readonly clocksLeap: boolean) {}

  get size(): number {
    return this.byId.size;
  }

  has(id: number): boolean {
    return this.byId.has(id);
  }

  /** Returns null if a lease with this id exists. */
  grant(id: number, ttlMs: number, bound: boolean): (LeaseAnswer & { readonly kind: "granted" }) | null {
    if (this.byId.has(id)) return null;
    do this.counted++;
    while (id === 0 && this.byId.has(this.counted));
    const lease = { id: id === 0 ? this.counted : id, ttlMs, bound, renewal: this.counted, begunAt: this.now };
    this.byId.set(lease.id, lease);
    return { kind: "granted", id: lease.id, ttlMs };
  }

  renew(id: number): LeaseAnswer {
    const lease = this.byId.get(id);
    if (lease === undefined) return { kind: "missing", id };
    lease.renewal = ++this.counted;
    lease.begunAt = this.now;
    return { kind: "granted", id, ttlMs: lease.ttlMs };
  }

  /** Whether a leader's expiry ends the lease; it does not if the lease was renewed since. Fails if it is early. */
  expires({ id, renewal }: { readonly id: number; readonly renewal: number }): boolean {
    const lease = this.byId.get(id);
    if (lease?.renewal !== renewal) return false;
    const lasted = this.now - lease.begunAt;
    check(
      this.clocksLeap || lasted >= lease.ttlMs / (1 + driftMax) - 0.001,
      "lease",
      () => `lease ${id} of ${lease.ttlMs} ms ended after ${lasted} ms`,
    );
    return true;
  }

  end(id: number): void {
    this.byId.delete(id);
  }

  /** Ends bound leases that have no keys attached. */
  endDeserted(hasKeys: (id: number) => boolean): void {
    for (const { id, bound } of [...this.byId.values()]) if (bound && !hasKeys(id)) this.byId.delete(id);
  }
}

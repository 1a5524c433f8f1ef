/**
 * The leases and their attached keys. Stores each lease's remaining time as last written to the log, and reads no
 * clock. Each node counts down from that value (node/lease_keeper.ts), and the leader logs the expiry.
 */
import { assert } from "../lib/assert.ts";
import { type EtcdGrant, type LeaseCheckpoint, type LeaseRenewalId, leasesMax } from "../wire/mod.ts";
import { LeaseAliases } from "./lease_aliases.ts";
import { LeaseKeys } from "./lease_keys.ts";
import { newOrderedKeys } from "./memory/mod.ts";
import { hashOfNumbers, StateHash } from "./state_hash.ts";
import { mark } from "../lib/simulation.ts";

/** What a node needs to track a lease's remaining time. */
export interface LeaseTime extends LeaseRenewalId {
  readonly ttlMs: number;
  /** The remaining time at the latest renewal or checkpoint. Milliseconds. */
  readonly remainingMs: number;
  /** Set for a lease of the etcd API: a new leader counts again from `remainingMs`. */
  readonly restarts?: boolean;
}

/** A lease as stored in an image. Its keys are not listed, because each key names its lease. */
export interface LeaseState extends LeaseTime {
  /** The sequence number of its grant. */
  readonly granted: number;
  /** Whether a put granted the lease for its own key. Such a lease ends when its last key is detached. */
  readonly bound: boolean;
}

/** Immutable except for its keys: an update replaces the object. */
export interface Lease extends LeaseState {
  readonly keys: LeaseKeys;
}

/** Notified of lease events while entries are applied. */
export interface LeaseListener {
  /** The lease was granted or renewed, so its full TTL starts now. */
  onStarted(lease: LeaseTime): void;
  /** A checkpoint reduced the lease's remaining time. */
  onCheckpoint(lease: LeaseTime): void;
  onEnded(id: number): void;
  /** All leases were replaced by those of an image. */
  onReplaced(): void;
}

/** Read access to the leases and their keys. */
export interface LeaseIndex {
  get(id: number): { readonly keys: Pick<LeaseKeys, "visit"> } | null;
  /** The store gives new leases ids above this number. */
  readonly count: number;
}

export type GrantResult = Lease | "leaseExists" | "tooManyLeases";

export class Leases implements LeaseIndex {
  listener: LeaseListener | null = null;
  readonly aliases = new LeaseAliases();
  /** In the order of their grants. */
  private readonly byId = new Map<number, Lease>();
  /** The grant numbers, so that a page can start without scanning the earlier leases. */
  private readonly grants = newOrderedKeys<number>((a, b) => a - b);
  /** Client-chosen ids by grant number. Any other lease uses its grant number as its id. */
  private readonly chosenIds = new Map<number, number>();
  private readonly hash = new StateHash();
  /** The number of grants and renewals so far, which is the source of their sequence numbers. */
  private sequence = 0;
  /** Bound leases that lost their last key during the current command. */
  private readonly emptied: number[] = [];
  /** During a restore, the keys of leases that have not been read yet. */
  private readonly unclaimed = new Map<number, LeaseKeys>();

  /** `max` is the maximum number of leases. */
  constructor(private readonly max = leasesMax) {}

  get size(): number {
    return this.byId.size;
  }

  get count(): number {
    return this.sequence;
  }

  get(id: number): Lease | null {
    return this.byId.get(id) ?? null;
  }

  all(): Iterable<Lease> {
    return this.byId.values();
  }

  /** Makes the store choose ids above `count`. */
  skipTo(count: number): void {
    if (count > this.sequence) this.sequence = count;
  }

  /** Grants a lease. With id 0 the store chooses the id. */
  grant(request: {
    readonly id: number;
    readonly ttlMs: number;
    readonly bound: boolean;
    readonly etcd?: EtcdGrant;
  }): GrantResult {
    const { ttlMs, bound, etcd } = request;
    const alias = etcd?.alias ?? 0n;
    const retainedAlias = this.aliases.of(request.id);
    if (this.byId.has(request.id) || (retainedAlias !== 0n && retainedAlias !== alias)) return "leaseExists";
    if (this.byId.size >= this.max) return "tooManyLeases";
    let number = ++this.sequence;
    while (request.id === 0 && this.byId.has(number)) number = ++this.sequence;
    const id = request.id === 0 ? number : request.id;
    const keys = new LeaseKeys();
    const lease = {
      id,
      ttlMs,
      remainingMs: ttlMs,
      renewal: number,
      granted: number,
      bound,
      restarts: etcd !== undefined,
      keys,
    };
    this.aliases.onGranted(id, alias);
    this.add(lease);
    this.listener?.onStarted(lease);
    return lease;
  }

  /** Restarts the lease's TTL. Returns null if the lease does not exist. */
  renew(id: number): Lease | null {
    const lease = this.byId.get(id);
    if (lease === undefined) return null;
    const renewed = { ...lease, renewal: ++this.sequence, remainingMs: lease.ttlMs };
    this.replace(lease, renewed);
    this.listener?.onStarted(renewed);
    return renewed;
  }

  /** Records the remaining time, unless the lease was renewed since. A checkpoint never extends a lease. */
  checkpoint({ id, renewal, remainingMs }: LeaseCheckpoint): void {
    const lease = this.byId.get(id);
    if (lease?.renewal !== renewal || remainingMs >= lease.remainingMs) return;
    const shortened = { ...lease, remainingMs };
    this.replace(lease, shortened);
    this.listener?.onCheckpoint(shortened);
  }

  /** The lease, if it was not renewed since that moment. */
  at({ id, renewal }: LeaseRenewalId): Lease | null {
    const lease = this.get(id);
    if (lease !== null && lease.renewal !== renewal) mark("lease: renewal overtakes its expiry");
    return lease?.renewal === renewal ? lease : null;
  }

  /** Ends a lease, whose keys are deleted already. */
  end(id: number): void {
    const lease = this.byId.get(id);
    assert(lease !== undefined && lease.keys.size === 0, "lease ended before its keys were deleted");
    this.byId.delete(id);
    this.grants.delete(lease.granted);
    this.chosenIds.delete(lease.granted);
    this.hash.subtract(hashOf(lease));
    this.listener?.onEnded(id);
  }

  /** Attaches `key` to a lease that exists. */
  attach(id: number, key: string): void {
    const lease = this.byId.get(id);
    assert(lease !== undefined, "key attached to a lease that does not exist");
    lease.keys.add(key);
    this.aliases.onKeyAttached(id);
  }

  /** Detaches `key` from its lease. */
  detach(id: number, key: string): void {
    const lease = this.byId.get(id);
    assert(lease !== undefined, "key attached to a lease that does not exist");
    lease.keys.delete(key);
    if (lease.bound && lease.keys.size === 0) this.emptied.push(id);
  }

  /**
   * Ends up to `limit` bound leases that have no keys, and returns whether more remain. Call it at the end of each
   * command until it returns false, and no earlier, because the command may still attach a key.
   */
  endEmptied(limit: number): boolean {
    const { emptied } = this;
    if (emptied.length === 0) return false;
    for (let left = Math.min(limit, emptied.length); left > 0; left--) {
      const id = emptied.pop() ?? 0;
      if (this.byId.get(id)?.keys.size === 0) this.end(id);
    }
    return emptied.length > 0;
  }

  /** Up to `limit` leases after grant number `after`, in grant order, and whether there are more. */
  page(after: number, limit: number): { readonly leases: readonly Lease[]; readonly more: boolean } {
    const leases: Lease[] = [];
    let more = false;
    this.grants.scan({ start: after + 1, end: null }, (granted) => {
      const lease = this.byId.get(this.chosenIds.get(granted) ?? granted);
      assert(lease !== undefined, "a grant without its lease");
      more = leases.length === limit;
      if (!more) leases.push(lease);
      return !more;
    });
    return { leases, more };
  }

  /** A point-in-time list of all leases for an image. Only the references are copied. */
  items(): readonly LeaseState[] {
    return [...this.byId.values()];
  }

  /** Records a key from an image; its lease is restored later. */
  restoreKey(id: number, key: string): void {
    let keys = this.unclaimed.get(id);
    if (keys === undefined) this.unclaimed.set(id, (keys = new LeaseKeys()));
    keys.add(key);
  }

  /** Restores a lease from an image, after its keys. Returns false if the lease is invalid. */
  restore(state: LeaseState): boolean {
    const { id, ttlMs, remainingMs, renewal, granted, bound, restarts = false } = state;
    const keys = this.unclaimed.get(id) ?? new LeaseKeys();
    const isValid = id > 0 && !this.byId.has(id) && granted <= renewal && remainingMs <= ttlMs;
    if (!isValid || (bound && keys.size === 0)) return false;
    mark("lease: restored from a snapshot");
    this.unclaimed.delete(id);
    this.add({ id, ttlMs, remainingMs, renewal, granted, bound, restarts, keys });
    return true;
  }

  /** Ends the restoration. Returns whether every key has its lease. */
  restoreCount(count: number): boolean {
    this.sequence = count;
    return this.unclaimed.size === 0;
  }

  /** The lease state's contribution to the state hash. Empty until the first grant. */
  hashNumbers(): readonly number[] {
    return this.sequence === 0 ? [] : [...this.hash.numbers(), this.sequence];
  }

  /** Recomputes {@link hashNumbers} from scratch. Slow; for verification. */
  recomputeHashNumbers(): readonly number[] {
    const hash = new StateHash();
    for (const lease of this.byId.values()) hash.add(hashOf(lease));
    return this.sequence === 0 ? [] : [...hash.numbers(), this.sequence];
  }

  private add(lease: Lease): void {
    const { id, granted } = lease;
    this.byId.set(id, lease);
    this.grants.add(granted);
    if (id !== granted) this.chosenIds.set(granted, id);
    this.hash.add(hashOf(lease));
  }

  /** The lease keeps its position in grant order. */
  private replace(before: Lease, after: Lease): void {
    this.byId.set(after.id, after);
    this.hash.subtract(hashOf(before));
    this.hash.add(hashOf(after));
  }
}

function hashOf({
  id,
  ttlMs,
  remainingMs,
  renewal,
  granted,
  bound,
  restarts,
}: Lease): ReturnType<typeof hashOfNumbers> {
  return hashOfNumbers([id, ttlMs, remainingMs, renewal, granted, bound ? 1 : restarts === true ? 2 : 0]);
}

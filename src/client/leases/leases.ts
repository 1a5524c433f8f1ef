/** Leases of the client library: times after which their keys are deleted, renewed for as long as this program keeps them. */
import { ProaError } from "../../lib/errors.ts";
import { successor } from "../../lib/key_order.ts";
import { leasesPageMax } from "../../wire/mod.ts";
import type { GrantedLease, LeaseView } from "../../wire/mod.ts";
import type { CallOptions, Deleted, OperationRunner } from "../calls.ts";
import { bytesOf } from "../keys/key_value.ts";
import type { Bytes } from "../keys/key_value.ts";
import { invalidCall } from "../outcomes.ts";
import type { ClientClock } from "../rpc/router.ts";
import { KeepAlive } from "./keep_alive.ts";
import {
  grantOperation,
  leaseQueryOperation,
  leasesQueryOperation,
  renewOperation,
  revokeOperation,
} from "./operations.ts";
import { LeaseValidity } from "./validity.ts";
import { checkFields, shapes } from "../arguments.ts";

export interface GrantOptions extends CallOptions {
  /** How long the lease lasts unless it is renewed, in milliseconds: from 1000 to ten years. */
  readonly ttlMs: number;
  /** A chosen id; `LEASE_EXISTS` where a lease has it. Default: one that the store never chose before. */
  readonly id?: number | undefined;
}

/** What the leader knows of a lease. */
export type Lease = Omit<LeaseView, "granted">;

export interface LeasePage {
  readonly lease: Lease;
  /** In the order of their bytes. */
  readonly keys: readonly Uint8Array[];
  /** The start of the page that follows; null on the last one. */
  readonly next: Uint8Array | null;
}

export interface LeasesPage {
  /** How many leases there are. */
  readonly count: number;
  /** In the order of their grants. */
  readonly leases: readonly Lease[];
  /** The `after` of the page that follows; null on the last one. */
  readonly next: number | null;
}

export interface KeepAliveCallOptions extends CallOptions {
  /** Called after each renewal. */
  readonly onRenewed?: ((lease: GrantedLease) => void) | undefined;
}

interface LeasePorts {
  readonly client: OperationRunner;
  readonly clock: ClientClock;
  /** Aborted when the client is closed. */
  readonly closing: AbortSignal;
}

/** What {@link Client.lease} offers. */
export class ClientLeases {
  constructor(private readonly ports: LeasePorts) {}

  /** Grants a lease; put keys on it with the `lease` of {@link Client.put}. */
  async grant(options: GrantOptions): Promise<GrantedLease> {
    checkFields(options, shapes.grant, "grant options");
    const { ttlMs, id } = options;
    return this.ports.client.run(grantOperation(ttlMs, id === undefined ? 0 : checkedId(id)), options);
  }

  /** Begins its time anew, once. Rejects with `LEASE_NOT_FOUND` where there is none. */
  async renew(id: number, options: CallOptions = {}): Promise<GrantedLease> {
    return this.ports.client.run(renewOperation(checkedId(id)), options);
  }

  /** Ends it, and deletes its keys in one revision. Rejects with `LEASE_NOT_FOUND` where there is none. */
  async revoke(id: number, options: CallOptions = {}): Promise<Deleted> {
    checkFields(options, shapes.call, "revoke options");
    const { revision, changed } = await this.ports.client.run(revokeOperation(checkedId(id)), options);
    return { ok: true, revision, deleted: changed };
  }

  /** How much time is left to a lease, and a page of its keys; null where there is none. */
  async timeToLive(
    id: number,
    options: CallOptions & { readonly start?: Bytes | undefined; readonly limit?: number | undefined } = {},
  ): Promise<LeasePage | null> {
    checkFields(options, shapes.leases, "timeToLive options");
    const { start = "", limit = leasesPageMax } = options;
    const query = { id: checkedId(id), start: bytesOf(start), limit: checkedLimit(limit) };
    const { lease, keys, more } = await this.ports.client.run(leaseQueryOperation(query), options);
    if (lease === null) return null;
    const last = keys.at(-1);
    return { lease: shown(lease), keys, next: more && last !== undefined ? successor(last) : null };
  }

  /** A page of all leases. */
  async list(
    options: CallOptions & { readonly after?: number | undefined; readonly limit?: number | undefined } = {},
  ): Promise<LeasesPage> {
    checkFields(options, shapes.leases, "list options");
    const { after = 0, limit = leasesPageMax } = options;
    const query = { after, limit: checkedLimit(limit) };
    const { count, leases, more } = await this.ports.client.run(leasesQueryOperation(query), options);
    return { count, leases: leases.map(shown), next: more ? (leases.at(-1)?.granted ?? null) : null };
  }

  /**
   * Renews a lease now, and from then on by itself, until {@link KeptLease.stop} is called, `signal` is aborted or the client
   * is closed. Rejects with `LEASE_NOT_FOUND` where there is none. `timeoutMs` is for the first renewal.
   */
  async keepAlive(id: number, options: KeepAliveCallOptions = {}): Promise<KeptLease> {
    checkFields(options, shapes.keepAlive, "keepAlive options");
    const { client, clock, closing } = this.ports;
    const sentAt = clock.now();
    const granted = await this.renew(id, options);
    const kept = new KeptLease(granted, sentAt, { client, clock, onRenewed: options.onRenewed });
    const ends = options.signal === undefined ? [closing] : [closing, options.signal];
    const end = AbortSignal.any(ends);
    if (end.aborted) kept.stop();
    end.addEventListener("abort", () => {
      kept.stop();
    });
    return kept;
  }
}

/** A lease that is renewed by itself. */
export class KeptLease {
  readonly id: number;
  readonly ttlMs: number;
  private readonly client: OperationRunner;
  private readonly loss = new AbortController();
  private readonly keeping: KeepAlive;

  /** Programs call {@link ClientLeases.keepAlive}. */
  constructor(
    granted: GrantedLease,
    sentAt: number,
    ports: {
      readonly client: OperationRunner;
      readonly clock: ClientClock;
      readonly onRenewed: ((lease: GrantedLease) => void) | undefined;
    },
  ) {
    const { client, clock, onRenewed } = ports;
    const { id, ttlMs } = granted;
    this.id = id;
    this.ttlMs = ttlMs;
    this.client = client;
    this.keeping = new KeepAlive({
      validity: new LeaseValidity({ ttlMs, sentAt }),
      timers: clock,
      renew: (timeoutMs) => client.run(renewOperation(id), { timeoutMs }),
      onRenewed: () => onRenewed?.(granted),
      onLost: (reason) => {
        this.loss.abort(new ProaError("LEASE_LOST", `Cannot keep lease ${id}: ${reason}`, { applied: "unknown" }));
      },
    });
    onRenewed?.(granted);
  }

  /** Aborted, with the reason (`LEASE_LOST`), once the lease has ended, or no renewal was confirmed for so long that it may soon end. */
  get lost(): AbortSignal {
    return this.loss.signal;
  }

  /** Stops renewing it: it ends when its time is over. */
  stop(): void {
    this.keeping.stop();
  }

  /** Stops renewing it, and ends it at once with its keys; one that has already ended is no error. */
  async revoke(options: CallOptions = {}): Promise<void> {
    this.stop();
    try {
      await this.client.run(revokeOperation(this.id), options);
    } catch (error) {
      if (!(error instanceof ProaError && error.code === "LEASE_NOT_FOUND")) throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }
}

function shown({ id, ttlMs, remainingMs, bound, keyCount }: LeaseView): Lease {
  return { id, ttlMs, remainingMs, bound, keyCount };
}

function checkedId(id: number): number {
  if (Number.isSafeInteger(id) && id > 0) return id;
  throw invalidCall(`Invalid lease id: ${id} is not a positive integer`);
}

function checkedLimit(limit: number): number {
  if (Number.isSafeInteger(limit) && limit > 0) return Math.min(limit, leasesPageMax);
  throw invalidCall(`Cannot list leases: the limit is ${limit}, not a positive integer`);
}

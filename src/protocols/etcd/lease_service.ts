/** The Lease service of etcd. Its leases are those of the store, with seconds in the place of milliseconds. */
import {
  isPayloadMark,
  type LeaseAnswer,
  leasesPageMax,
  leaseTtlMsMax,
  readGranted,
  readLeaseAnswer,
  readLeasesAnswer,
  writeLease,
  writeLeaseQuery,
  writeLeasesQuery,
} from "../../wire/mod.ts";
import { successor } from "../../lib/key_order.ts";
import { done } from "./commands.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { etcdError, statusOfError } from "./errors.ts";
import { leaseOf, noBytes } from "./key_values.ts";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "./proto/cluster_messages.ts";
import { keepKnown } from "./permission.ts";
import type { Id } from "./proto/schema.ts";
import { type Rpc, type Sink, streaming, type StreamReceiver, unary } from "./rpc.ts";
import type { StoreAccess } from "./store_access.ts";

/** A shorter lease would end in an election: as with etcd, it becomes so long. Seconds. */
const ttlMin = 2;
const ttlMax = leaseTtlMsMax / 1000;
/** What etcd calls too much. Seconds. */
const ttlRefused = 9_000_000_000;
/** Renewals of one stream that may wait. */
const renewalsMax = 10_000;

export function leaseService(): readonly Rpc[] {
  return [
    unary(
      ["/etcdserverpb.Lease/LeaseGrant", "/v3/lease/grant"],
      LeaseGrantRequest,
      LeaseGrantResponse,
      async (request, { context }) => ({
        ...(await grant(context.store, request)),
        header: headerOf(context),
      }),
    ),
    unary(
      ["/etcdserverpb.Lease/LeaseRevoke", "/v3/lease/revoke", "/v3/kv/lease/revoke"],
      LeaseRevokeRequest,
      LeaseRevokeResponse,
      async ({ ID }, { context }) => {
        const id = existing(ID);
        const { revision } = done(await context.store.run((writer) => writeLease(writer, { kind: "revoke", id })));
        return { header: headerOf(context, revision) };
      },
    ),
    unary(
      ["/etcdserverpb.Lease/LeaseTimeToLive", "/v3/lease/timetolive", "/v3/kv/lease/timetolive"],
      LeaseTimeToLiveRequest,
      LeaseTimeToLiveResponse,
      async ({ ID, keys }, { context }) => ({
        ...(await timeToLive(context.store, ID, keys)),
        ID,
        header: headerOf(context),
      }),
    ),
    unary(
      ["/etcdserverpb.Lease/LeaseLeases", "/v3/lease/leases", "/v3/kv/lease/leases"],
      LeaseLeasesRequest,
      LeaseLeasesResponse,
      async (_, { context }) => ({ header: headerOf(context), leases: await allLeases(context.store) }),
    ),
    streaming(
      ["/etcdserverpb.Lease/LeaseKeepAlive", "/v3/lease/keepalive"],
      LeaseKeepAliveRequest,
      LeaseKeepAliveResponse,
      ({ context }, sink) => new KeepAlive(context, sink),
    ),
  ];
}

/** The number of a lease that a client names; throws for one that cannot exist. */
function existing(id: Id): number {
  const number = leaseOf(id);
  if (number === 0) throw etcdError("leaseNotFound");
  return number;
}

/**
 * Grants a lease. Where the client leaves the id to us it is drawn at random, as with etcd: a number that a client has from elsewhere then
 * names no lease, where the small ones that the store counts would.
 */
export async function grant(
  store: StoreAccess,
  { TTL, ID }: { readonly TTL: number; readonly ID: Id },
): Promise<{ readonly ID: number; readonly TTL: number }> {
  if (TTL > ttlRefused) throw etcdError("leaseTtlTooLarge");
  if (ID !== 0 && (typeof ID === "bigint" || ID < 0 || isPayloadMark(ID))) throw etcdError("leaseIdTooLarge");
  const ttlMs = Math.min(ttlMax, Math.max(ttlMin, TTL)) * 1000;
  for (;;) {
    const id = ID === 0 ? randomId() : ID;
    const result = await store.run((writer) => writeLease(writer, { kind: "grant", id, ttlMs }));
    if (result.status === "leaseExists" && ID === 0) continue;
    const granted = readGranted(done(result));
    return { ID: granted.id, TTL: granted.ttlMs / 1000 };
  }
}

/** From 2^40 up to 2^52: above what the store counts, and below what stands for requests. */
function randomId(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return ((high % 4095) + 1) * 2 ** 40 + (low % 2 ** 20) * 2 ** 20 + (high >>> 12);
}

async function timeToLive(
  store: StoreAccess,
  ID: Id,
  withKeys: boolean,
): Promise<{ readonly TTL: number; readonly grantedTTL: number; readonly keys: readonly Uint8Array[] }> {
  const none = { TTL: -1, grantedTTL: 0, keys: [] };
  if (typeof ID === "bigint" || ID <= 0) return none;
  const keys: Uint8Array[] = [];
  for (let start = noBytes; ;) {
    const query = { id: ID, limit: withKeys ? leasesPageMax : 0, start };
    const answer: LeaseAnswer = readLeaseAnswer(await store.read((writer) => writeLeaseQuery(writer, query), 1));
    const { lease, more } = answer;
    if (lease === null) return none;
    keys.push(...answer.keys);
    const last = answer.keys.at(-1);
    if (withKeys && more && last !== undefined) start = successor(last);
    else return { TTL: Math.floor(lease.remainingMs / 1000), grantedTTL: Math.round(lease.ttlMs / 1000), keys };
  }
}

async function allLeases(store: StoreAccess): Promise<readonly { readonly ID: number }[]> {
  const leases: { readonly ID: number }[] = [];
  for (let after = 0; ;) {
    const query = { after, limit: leasesPageMax };
    const answer = readLeasesAnswer(await store.read((writer) => writeLeasesQuery(writer, query), 1));
    for (const { id } of answer.leases) leases.push({ ID: id });
    const last = answer.leases.at(-1);
    if (!answer.more || last === undefined) return leases;
    after = last.granted;
  }
}

/** One stream of renewals, answered in their order. */
class KeepAlive implements StreamReceiver<{ readonly ID: Id }> {
  private readonly waiting: Id[] = [];
  private isRunning = false;
  private isEnded = false;
  private isGone = false;

  constructor(
    private readonly context: EtcdContext,
    private readonly sink: Sink<{
      readonly header: ReturnType<typeof headerOf>;
      readonly ID: Id;
      readonly TTL: number;
    }>,
  ) {}

  message({ ID }: { readonly ID: Id }): void {
    if (this.waiting.length >= renewalsMax) return this.end(etcdError("tooManyRequests"));
    this.waiting.push(ID);
    void this.run();
  }

  ended(): void {
    this.isEnded = true;
    if (!this.isRunning) this.sink.end();
  }

  cancelled(): void {
    this.isGone = true;
    this.waiting.length = 0;
  }

  private async run(): Promise<void> {
    if (this.isRunning) return;
    this.isRunning = true;
    for (let ID = this.waiting.shift(); ID !== undefined && !this.isGone; ID = this.waiting.shift()) {
      const header = headerOf(this.context); // of before, so that a lease which ends meanwhile is not seen to live on after that
      try {
        this.sink.send({ header, ID, TTL: await this.renew(ID) });
        keepKnown(this.context);
      } catch (error) {
        const status = statusOfError(error, this.context.user);
        if (status === null) throw error;
        return this.end(status);
      }
    }
    this.isRunning = false;
    if (this.isEnded && !this.isGone) this.sink.end();
  }

  /** The whole time of the lease, which begins anew; 0 where there is none. Seconds. */
  private async renew(ID: Id): Promise<number> {
    if (typeof ID === "bigint" || ID <= 0 || isPayloadMark(ID)) return 0;
    const result = await this.context.store.run((writer) => writeLease(writer, { kind: "renew", id: ID }));
    return result.status === "leaseNotFound" ? 0 : Math.round(readGranted(done(result)).ttlMs / 1000);
  }

  private end(status: NonNullable<ReturnType<typeof statusOfError>>): void {
    this.isGone = true;
    this.sink.end(status);
  }
}

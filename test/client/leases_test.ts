/** Leases in the client library against real nodes: attached keys and renewal. */
import { expect, test } from "bun:test";
import { NotAppliedError, ProaError } from "../../src/mod.ts";
import type { GrantedLease } from "../../src/mod.ts";
import { transferLeader } from "../../src/sim/faults/leadership_faults.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

test("invalid lease requests are rejected by the client or the store", () =>
  withSingleNode(async ({ client }) => {
    await client.lease.grant({ ttlMs: 60_000, id: 7 });
    expect((await rejection(client.lease.grant({ ttlMs: 60_000, id: 7 }))).code).toBe("LEASE_EXISTS");
    expect((await rejection(client.lease.grant({ ttlMs: 10 }))).code).toBe("INVALID_REQUEST");
    expect((await rejection(client.lease.grant({ ttlMs: 1000, id: -1 }))).code).toBe("INVALID_REQUEST");
    expect((await rejection(client.put("a", "v", { lease: 7, ttlMs: 1000 }))).code).toBe("INVALID_REQUEST");
    for (const call of [
      client.put("a", "v", { lease: 9 }),
      client.txn({ then: [{ put: "a", value: "v", lease: 9 }] }),
      client.lease.renew(9),
      client.lease.revoke(9),
      client.lease.keepAlive(9),
    ]) {
      expect((await rejection(call)).code).toBe("LEASE_NOT_FOUND");
      expect(await call.catch((error: unknown) => error instanceof NotAppliedError)).toBe(true);
    }
    expect(await client.get("a")).toBe(null);
  }));

test("keep-alive holds a lease beyond its TTL and across a leader change until it is stopped", () =>
  inVirtualTime(async ({ leader, follower, newSession }) => {
    const client = newSession().library;
    const { id } = await client.lease.grant({ ttlMs: 1500 });
    const { revision } = await client.put("a", "v", { lease: id });
    const deletion = client.watch({ key: "a" }, { from: revision + 1, only: "delete" }).next();
    const renewals: GrantedLease[] = [];
    const { promise: enough, resolve } = Promise.withResolvers<undefined>();
    const kept = await client.lease.keepAlive(id, {
      onRenewed: (lease) => {
        if (renewals.push(lease) === 5) resolve(undefined); // the first at once, the others half a second apart
      },
    });
    transferLeader(leader, follower.id);
    await enough;
    expect(kept.lost.aborted).toBe(false);
    expect((await client.get("a"))?.text).toBe("v");
    kept.stop();
    expect((await deletion).value?.events[0]?.kind).toBe("delete"); // its time is over
    await kept.revoke(); // which is no error
  }));

test("keep-alive reports the loss of its lease", () =>
  inVirtualTime(async ({ client }) => {
    const { id } = await client.lease.grant({ ttlMs: 1000 });
    const kept = await client.lease.keepAlive(id);
    const lost = new Promise((resolve) => {
      kept.lost.addEventListener("abort", resolve);
    });
    await client.lease.revoke(id);
    await lost;
    expect(kept.lost.reason instanceof ProaError && kept.lost.reason.code).toBe("LEASE_LOST");
    expect(String(kept.lost.reason)).toContain(`Cannot keep lease ${id}: its lease has ended`);
  }));

test("renewals stop on an abort signal or at the end of a using block", () =>
  inVirtualTime(async ({ client }) => {
    const { id } = await client.lease.grant({ ttlMs: 1000 });
    const { revision } = await client.put("a", "v", { lease: id });
    const controller = new AbortController();
    await client.lease.keepAlive(id, { signal: controller.signal });
    controller.abort();
    const [gone] = (await client.watch({ key: "a" }, { from: revision + 1 }).next()).value?.events ?? [];
    expect(gone?.kind).toBe("delete");
    const other = await client.lease.grant({ ttlMs: 60_000 });
    {
      await using kept = await client.lease.keepAlive(other.id);
      expect(kept.ttlMs).toBe(60_000);
    }
    expect(await client.lease.timeToLive(other.id)).toBe(null);
  }));

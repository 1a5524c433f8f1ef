/** `client.oncePer` in virtual time: periods, wrong clocks, failed jobs, lost responses and the stored record. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { Client } from "../../src/client/client.ts";
import type { ConnectOptions, Lock } from "../../src/mod.ts";
import { wallEpochMs } from "../../src/sim/whole/world/platform.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

const [secondMs, minuteMs, hourMs, yearMs] = [1000, 60_000, 3_600_000, 365 * 86_400_000];
const dayMs = 24 * hourMs;
const key = "/proa/lock/job";
const hour = (count: number): Date => new Date(wallEpochMs + count * hourMs);
// For `toEqual`, because `toMatchObject` takes any two dates for equal.
const ranIn = (count: number) => ({ ran: true, period: hour(count), value: "done" });
const skippedIn = (count: number) => ({ ran: false, period: hour(count), reason: "claimed" });
const succeed = (): string => "done";
const fail = (): never => {
  throw new Error("the job failed");
};

/** Sets the clocks of all nodes to this time after the start of hour 0. */
function setTime({ cluster, world }: Scene, ms: number): void {
  for (const node of cluster.nodes) node.wallOffsetMs = Math.round(ms - world.timeline.now);
}

/** A client whose clock is `aheadMs` ahead of that of the node `other`. */
function newHost({ cluster, world, other }: Scene, aheadMs = 0, options: ConnectOptions = {}): Client {
  const { platform } = world.newClient(`host ${world.clients.length}`);
  const wallTime = (): number => platform.wallTime() + other.wallOffsetMs + aheadMs;
  const endpoints = cluster.nodes.map(({ endpoint }) => endpoint);
  return new Client({ endpoints, ...options }, { ...platform, wallTime });
}

/** Starts a job that runs until the returned function is called. */
async function startJob(client: Client, ttlMs = 15_000): Promise<() => void> {
  const started = Promise.withResolvers<() => void>();
  void client.oncePer("job", hourMs, () => new Promise<void>(started.resolve), { ttlMs });
  return started.promise;
}

const queueLength = async (client: Client): Promise<number> => (await client.range({ prefix: `${key}/` })).items.length;

test("runs a job under the lock once in each period, and skips without a write", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    const first = await client.oncePer("job", hourMs, async (lock, period) => {
      expect((await client.locks())[0]?.holders).toMatchObject([{ token: lock.token }]);
      return period;
    });
    expect(first).toEqual({ ran: true, period: hour(0), value: hour(0) });
    expect(await client.locks()).toEqual([]);
    const revision = await client.revision();
    expect(await client.oncePer("job", hourMs, fail)).toEqual(skippedIn(0));
    expect(await client.revision()).toBe(revision);
    setTime(scene, hourMs);
    expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(1));
  }));

test("callers that arrive together return while the winner's job still runs", () =>
  inVirtualTime(async (scene) => {
    const end = Promise.withResolvers<undefined>();
    const results: boolean[] = [];
    const calls = [1, 2, 3].map(async () => {
      using host = newHost(scene);
      results.push((await host.oncePer("job", hourMs, () => end.promise)).ran);
    });
    await until(() => results.length === 2);
    expect(await queueLength(scene.client)).toBe(1);
    end.resolve(undefined);
    await Promise.all(calls);
    expect(results).toEqual([false, false, true]);
  }));

test("callers that wait for an earlier job run only the period in which it ends", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    const endEarlier = await startJob(client);
    const calls = [];
    for (const count of [1, 2]) {
      setTime(scene, count * hourMs);
      calls.push(client.oncePer("job", hourMs, succeed));
      while ((await queueLength(client)) <= count);
    }
    endEarlier();
    expect(await Promise.all(calls)).toEqual([ranIn(2), skippedIn(2)]);
  }));

test("a held lock ends the call at its timeout, its signal, or at once without waiting", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const lock = await client.lock("job");
    expect(await client.oncePer("job", hourMs, fail, { wait: false })).toMatchObject({ ran: false, reason: "held" });
    expect((await rejection(client.oncePer("job", hourMs, fail, { timeoutMs: 500 }))).code).toBe("WAIT_TIMEOUT");
    const stop = new AbortController();
    const options = { signal: stop.signal, onWaiting: () => stop.abort(new Error("stopped")) };
    expect(await client.oncePer("job", hourMs, fail, options).catch(String)).toBe("Error: stopped");
    await lock.release();
    expect(await client.oncePer("job", hourMs, succeed, { wait: false })).toMatchObject({ ran: true });
  }));

test("a failed job restores the previous record, so the next call runs the period", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    for (const count of [0, 1]) {
      setTime(scene, count * hourMs);
      const before = await client.get(key);
      expect(await client.oncePer("job", hourMs, fail).catch(String)).toBe("Error: the job failed");
      expect((await client.get(key))?.value).toEqual(before?.value);
      expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(count));
    }
  }));

test("the claim stays if the job fails after its lock was revoked", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const job = async ({ key: entry }: Lock): Promise<never> => {
      await client.lease.revoke(Number(entry.split("/").at(-1)));
      return fail();
    };
    expect(await client.oncePer("job", hourMs, job).catch(String)).toBe("Error: the job failed");
    expect(await client.oncePer("job", hourMs, fail)).toMatchObject({ ran: false });
  }));

test("the claim stays if the job fails after a loss that left the key of its lock in place", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const job = async (lock: Lock): Promise<never> => {
      await client.put(lock.key, "without the lease");
      await until(() => lock.lost.aborted);
      return fail();
    };
    expect(await client.oncePer("job", hourMs, job).catch(String)).toBe("Error: the job failed");
    expect(await client.oncePer("job", hourMs, fail)).toEqual(skippedIn(0));
  }));

test("the claim of a host that vanished stays, and the next period runs", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const host = newHost(scene);
    await startJob(host, 1000);
    scene.world.clients.at(-1)?.pause();
    while ((await queueLength(scene.client)) > 0);
    expect(await scene.client.oncePer("job", hourMs, fail)).toMatchObject({ ran: false });
    setTime(scene, hourMs);
    expect(await scene.client.oncePer("job", hourMs, succeed)).toMatchObject({ ran: true });
  }));

test("a claim whose response was lost is undone, and its job does not start", () =>
  inVirtualTime(async (scene) => {
    const { client, world, leader } = scene;
    using host = newHost(scene, 0, { repeatUnknown: false });
    const connections = world.clients.at(-1)?.process.connections ?? [];
    const claimRevision = (await client.revision()) + 2; // the entry in the queue comes first
    const call = rejection(host.oncePer("job", hourMs, fail));
    while (leader.node.status(0).revision < claimRevision) await world.sleep(0.1);
    for (const connection of connections) connection.client.fail("ECONNRESET");
    expect((await call).applied).toBe("unknown");
    expect(await client.oncePer("job", hourMs, succeed)).toMatchObject({ ran: true });
  }));

test("an outage after the job does not replace the job's own result", async () => {
  for (const job of [fail, succeed])
    await inVirtualTime(async ({ client, cluster }) => {
      const undoErrors: unknown[] = [];
      const work = (): string => {
        for (const id of cluster.ids) cluster.kill(id);
        return job();
      };
      const call = client.oncePer("job", hourMs, work, { onUndoFailed: (error) => undoErrors.push(error) });
      expect(await call.then(({ ran }) => ran, String)).toBe(job === fail ? "Error: the job failed" : true);
      expect(undoErrors).toHaveLength(job === fail ? 1 : 0);
    });
});

test("the time is read from a node with a majority if the first endpoint is cut off", () =>
  inVirtualTime(async (scene) => {
    const { cluster, follower, leader } = scene;
    scene.world.sockets.sharesCuts = true;
    await cluster.loseLeader(follower.id);
    using host = newHost(scene, 0, { endpoints: [follower.endpoint, leader.endpoint] });
    expect(await host.oncePer("job", hourMs, succeed)).toMatchObject({ ran: true });
  }));

test("a host that is slightly ahead waits for the period that its clock has begun", () =>
  inVirtualTime(async (scene) => {
    using host = newHost(scene, 3 * secondMs);
    for (const count of [1, 2]) {
      setTime(scene, count * hourMs - 3 * secondMs);
      const result = await host.oncePer("job", hourMs, () => scene.world.timeline.now + scene.other.wallOffsetMs);
      expect(result.period).toEqual(hour(count));
      expect(result.ran && result.value >= count * hourMs).toBe(true);
      expect(await scene.client.oncePer("job", hourMs, fail)).toEqual(skippedIn(count));
    }
    setTime(scene, 3 * hourMs - 3 * secondMs);
    const impatient = await host.oncePer("job", hourMs, fail, { timeoutMs: secondMs });
    expect(impatient).toEqual(skippedIn(2));
  }));

test("the wrong clock of one node changes no period, on the leader or on the only endpoint", () =>
  inVirtualTime(async (scene) => {
    let count = 0;
    for (const node of [scene.leader, scene.follower])
      for (const aheadMs of [yearMs, -yearMs]) {
        setTime(scene, ++count * hourMs + minuteMs);
        node.wallOffsetMs += aheadMs;
        using host = newHost(scene, aheadMs, { endpoints: [node.endpoint] });
        expect(await host.oncePer("job", hourMs, succeed)).toEqual(ranIn(count));
      }
  }));

test("a clock that is ahead is outvoted while another node is down", () =>
  inVirtualTime(async ({ client, cluster, leader, follower }) => {
    cluster.kill(follower.id);
    leader.wallOffsetMs = yearMs;
    expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(0));
  }));

test("a slow clock fails a call instead of skipping its job while another node is down", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader, follower } = scene;
    using host = newHost(scene);
    expect(await host.oncePer("job", hourMs, succeed)).toEqual(ranIn(0));
    cluster.kill(follower.id);
    const callAt = (ms: number, name = "job") => {
      setTime(scene, ms);
      leader.wallOffsetMs -= 4 * minuteMs;
      return host.oncePer(name, hourMs, succeed);
    };
    for (const name of ["job", "new"]) {
      const { code, message } = await rejection(callAt(hourMs + secondMs, name));
      expect([code, message]).toEqual(["NO_QUORUM", expect.stringContaining("no majority agrees on the period")]);
    }
    expect(await callAt(hourMs + 5 * minuteMs)).toEqual(ranIn(1));
  }));

test("one of two voters claims no future period, even with a learner that is as far ahead", () =>
  inVirtualTime({ nodes: 2, joiners: 1 }, async ({ client, cluster, leader }) => {
    const learner = await cluster.join(3);
    await client.admin.addLearner(serverOf(3));
    await until(() => learner.node.view(0).ready);
    leader.wallOffsetMs = learner.wallOffsetMs = yearMs;
    expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(0));
  }));

test("a clock that is behind the last run is ignored while another node is down", () =>
  inVirtualTime(async (scene) => {
    const { client, cluster, leader, follower } = scene;
    await client.oncePer("job", hourMs, succeed);
    cluster.kill(follower.id);
    setTime(scene, hourMs + minuteMs);
    leader.wallOffsetMs = -yearMs;
    expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(1));
  }));

test("the clock of a node that reaches no other service port is not trusted", () =>
  inVirtualTime(async ({ client, cluster, follower, other }) => {
    for (const { id } of [follower, other]) await cluster.setHandlers(id, null);
    const { code, message } = await rejection(client.oncePer("job", hourMs, fail, { timeoutMs: 3000 }));
    expect([code, message]).toEqual(["NO_QUORUM", "Cannot run job: no majority of voters reported their clocks"]);
  }));

test("closing the client ends a call that waits for the clocks of a majority", () =>
  inVirtualTime(async (scene) => {
    const { cluster, follower, other, world } = scene;
    for (const { id } of [follower, other]) await cluster.setHandlers(id, null);
    for (const delayMs of [100, 300, 500]) {
      const client = newHost(scene);
      const codes = [];
      client.oncePer("job", hourMs, fail).catch(({ code }) => codes.push(code));
      await world.sleep(delayMs);
      await client.close();
      await world.sleep(1);
      expect(codes).toEqual(["STOPPING"]);
    }
  }));

test("a record from the future is an error that names the fix, but a small setback only skips", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    setTime(scene, 5 * hourMs);
    await client.oncePer("job", hourMs, succeed);
    setTime(scene, 5 * hourMs - 10 * secondMs);
    expect(await client.oncePer("job", hourMs, fail)).toMatchObject({ ran: false });
    setTime(scene, hourMs);
    expect(await rejection(client.oncePer("job", hourMs, fail))).toMatchObject({
      code: "PRECONDITION_FAILED",
      reason: "future_time",
      message: `Cannot run job: its last run is dated 2030-01-01T05:00:00Z, but the cluster's clock shows 2030-01-01T01:00:00Z`,
      hint: `if proa doctor finds no wrong clock, delete the record: proa kv del ${key}`,
    });
    await client.delete(key);
    expect(await client.oncePer("job", hourMs, succeed)).toEqual(ranIn(1));
  }));

test("a waiter stays in the queue while a job with another period claims the lock", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const lock = await client.lock("job");
    const calls = [hourMs, dayMs].map((periodMs) => client.oncePer("job", periodMs, succeed));
    while ((await queueLength(client)) < 3);
    await lock.release();
    expect(await Promise.all(calls)).toEqual([ranIn(0), ranIn(0)]);
  }));

/** Claims an hour as 0.4.0 does, which drops the claims of other periods. */
async function claimAsReleased(scene: Scene, count: number): Promise<void> {
  setTime(scene, count * hourMs);
  const token = (await scene.client.revision()) + 1;
  await scene.client.put(key, JSON.stringify({ period_ms: hourMs, claimed_at: hour(count), token }));
}

test("a claim that 0.4.0 has overwritten is found in the history, unless it was undone", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    await claimAsReleased(scene, 0);
    expect(await client.oncePer("job", dayMs, fail).catch(String)).toBe("Error: the job failed");
    await claimAsReleased(scene, 1);
    expect(await client.oncePer("job", dayMs, succeed)).toEqual(ranIn(0));
    expect(await client.oncePer("job", hourMs, fail)).toEqual(skippedIn(1));
    await claimAsReleased(scene, 2);
    expect(await client.oncePer("job", dayMs, fail)).toEqual(skippedIn(0));
    expect(await client.oncePer("job", minuteMs, succeed)).toEqual(ranIn(2));
    expect(await client.oncePer("job", dayMs, fail)).toEqual(skippedIn(0));
    await claimAsReleased(scene, 24);
    expect(await client.oncePer("job", dayMs, succeed)).toEqual(ranIn(24));
  }));

test("without the history, a record of 0.4.0 claims the periods of every length", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    await client.oncePer("job", dayMs, succeed);
    await claimAsReleased(scene, 1);
    await client.admin.compact(await client.revision());
    expect(await client.oncePer("job", dayMs, fail)).toEqual({ ...skippedIn(0), assumed: true });
    setTime(scene, dayMs);
    for (const periodMs of [hourMs, dayMs]) expect(await client.oncePer("job", periodMs, succeed)).toEqual(ranIn(24));
  }));

test("reads the samples of the stored record, and writes the same fields", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client } = scene;
    const sample = (name: string) => readFileSync(new URL(`../released/${name}.json`, import.meta.url), "utf8");
    await client.put(key, sample("period_record"));
    expect(await client.oncePer("job", hourMs, fail)).toEqual(skippedIn(0));
    await client.put(key, sample("period_claims"));
    for (const periodMs of [hourMs, dayMs]) expect(await client.oncePer("job", periodMs, fail)).toEqual(skippedIn(0));
    setTime(scene, hourMs);
    await client.oncePer("job", hourMs, succeed);
    const written = JSON.parse(new TextDecoder().decode((await client.get(key))?.value));
    expect(written).toMatchObject({ period: "2030-01-01T01:00:00Z", period_ms: hourMs });
    expect(Object.keys(written).sort()).toEqual(Object.keys(JSON.parse(sample("period_claims"))).sort());
  }));

test("rejects a foreign record and invalid arguments", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    for (const value of ["text", "null", '{"claimed_at":"never"}', Uint8Array.of(0xff)]) {
      await client.put(key, value);
      const { message } = await rejection(client.oncePer("job", hourMs, fail));
      expect(message).toBe(`Cannot run job: the key ${key} is not the record of a period`);
    }
    for (const call of [
      ...[0, -1000, 1500, NaN, Infinity, "1000"].map((ms) => () => client.oncePer("other", ms, fail)),
      () => client.oncePer("", hourMs, fail),
      () => client.oncePer("other", hourMs, null),
      () => client.oncePer("other", hourMs, fail, { holders: 2 }),
      () => client.oncePer("other", hourMs, fail, { wait: "no" }),
      () => client.oncePer("other", hourMs, fail, { timeoutMs: 0 }),
    ])
      expect((await rejection(call())).code).toBe("INVALID_REQUEST");
  }));

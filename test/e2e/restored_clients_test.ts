/** Nothing that a client keeps from a cluster names something else after a restore or a recovery. */
import { expect, test } from "bun:test";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/mod.ts";
import { nightlyTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { withCluster } from "../cluster/process_cluster.ts";

const ttlMs = 600_000;
const codeOf = (call) =>
  call.then(
    () => "ok",
    (error) => error.code,
  );
const clientOf = (cluster, options = {}) =>
  connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 30_000, ...options });

async function succeed(cluster, ...args) {
  const result = await cluster.proa([...args, "--timeout", "30s"]);
  expect(result.status, result.stderr).toBe(0);
  return result;
}

async function restore(cluster, ...flags) {
  await cluster.kill(1);
  rmSync(cluster.data(1), { recursive: true });
  const target = ["--id", "1", "--servers", cluster.servers, "--data", cluster.data(1)];
  const { stderr } = await succeed(
    cluster,
    "backup",
    "restore",
    join(cluster.directory, "backup"),
    ...target,
    ...flags,
  );
  cluster.start(1);
  await cluster.leader();
  return stderr;
}

async function work(client) {
  const { id: lease } = await client.lease.grant({ ttlMs });
  const { revision } = await client.put("k", "v");
  return { lease, revision, lock: await client.lock("job", { ttlMs }) };
}

/** These calls carry only numbers, as those of scripts and of released clients do. */
async function expectFenced(client, old) {
  const next = await work(client);
  expect(next.lock.token).toBeGreaterThan(old.lock.token);
  expect(await codeOf(client.lease.renew(old.lease))).toBe("LEASE_NOT_FOUND");
  expect((await client.put("k", "stale", { ifRevision: old.revision })).ok).toBe(false);
  expect(await codeOf(client.get("k", { revision: old.revision }))).toBe("COMPACTED");
  expect(await codeOf(client.watch({}, { from: old.revision + 1 }).next())).toBe("COMPACTED");
  return next;
}

nightlyTest("a restore issues no lease id or revision again, in any space", () =>
  withCluster(async (cluster) => {
    await succeed(cluster, "space", "create", "team");
    using main = clientOf(cluster);
    using team = clientOf(cluster, { space: "team" });
    await succeed(cluster, "backup", "save", join(cluster.directory, "backup"));
    const old = [await work(main), await work(team)];
    expect(await restore(cluster)).toContain("skipped 1000000000 revisions, so that fencing tokens keep rising");
    const first = await expectFenced(main, old[0]);
    await expectFenced(team, old[1]);
    const headers = { "last-event-id": String(old[0].revision) };
    expect((await fetch(`http://${cluster.endpoint(1)}/v1/watch`, { headers })).status).toBe(410);

    await restore(cluster);
    await work(main);
    expect(await codeOf(main.lease.renew(first.lease))).toBe("LEASE_NOT_FOUND");
  }, 1),
);

test("after a restore, the holder and the waiter of a lock remove their saved entries", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    const held = await client.lock("job", { ttlMs });
    const queued = Promise.withResolvers();
    const waiting = client.lock("job", { ttlMs, value: "second", timeoutMs: 40_000, onWaiting: queued.resolve });
    await queued.promise;
    await succeed(cluster, "backup", "save", join(cluster.directory, "backup"));
    await restore(cluster);
    await held.release();
    expect((await waiting).token).toBeGreaterThan(1e9);
    expect((await client.lease.list()).count).toBe(1);
  }, 1));

test("proa lock removes its saved entry when a restore has ended its program", () =>
  withCluster(async (cluster) => {
    const holder = cluster.proa(["lock", "job", "--ttl", "15s", "--", "sleep", "100"]);
    const locks = async () => (await succeed(cluster, "locks")).stdout;
    await until("the lock is held", async () => (await locks()).includes("job"));
    await succeed(cluster, "backup", "save", join(cluster.directory, "backup"));
    await restore(cluster);
    expect((await holder).stderr).toContain("restored or replaced");
    expect(await locks()).not.toContain("job");
  }, 1));

test("a recovery from a node that missed writes issues none of their numbers again, also after a restart", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    await client.put("k", "first");
    await cluster.caughtUp();
    cluster.pause(3);
    await cluster.leader();
    const old = await work(client);
    for (const id of cluster.ids) await cluster.kill(id);
    const { stdout } = await succeed(cluster, "node", "recover", "--data", cluster.data(3), "--yes", "--json");
    expect(JSON.parse(stdout)).toMatchObject({ revision: 2, skipped_revisions: 1e9 });
    for (let starts = 0; starts < 2; starts++) {
      await cluster.kill(3);
      cluster.start(3);
      await cluster.leader();
    }
    using next = clientOf(cluster);
    await expectFenced(next, old);
  }));

for (const [event, replace] of Object.entries({
  "a restore that reuses revisions": async (cluster) =>
    expect(await restore(cluster, "--bump-revision", "0")).toContain("fencing tokens do not keep rising"),
  "the replacement of a space": async (cluster) => {
    await succeed(cluster, "space", "rm", "team", "--yes");
    await succeed(cluster, "space", "create", "team");
  },
}))
  test(`locks, kept leases, scans, updates and cursors notice ${event}`, () =>
    withCluster(async (cluster) => {
      await succeed(cluster, "space", "create", "team");
      await succeed(cluster, "backup", "save", join(cluster.directory, "backup"));
      const fill = async (client, value) => {
        for (const key of ["a", "b"]) await client.put(key, value);
        await client.lease.grant({ id: 7, ttlMs });
        return client.lock("job", { ttlMs, value: "the same on all hosts" });
      };
      using old = clientOf(cluster, { space: "team" });
      const lock = await fill(old, "old");
      const kept = await old.lease.keepAlive(7);
      await old.lease.grant({ id: 8, ttlMs: 9000 });
      const renewing = await old.lease.keepAlive(8);
      const scan = old.scan({}, { limit: 1 });
      await scan.next();
      const cursor = join(cluster.directory, "cursor");
      const watch = ["kv", "watch", "--space", "team", "--from", "2", "--count", "1", "--cursor", cursor];
      await succeed(cluster, ...watch);
      const saved = readFileSync(cursor, "utf8");

      using next = clientOf(cluster, { space: "team" });
      const updated = await old.update("a", async (value) => {
        if (value === "new") return "from new";
        await replace(cluster);
        await fill(next, "new");
        await next.lease.grant({ id: 8, ttlMs });
        return "from old";
      });
      expect(updated).toBe("from new");
      expect(await codeOf(scan.next())).toBe("COMPACTED");
      await lock.release();
      await kept.revoke();
      expect((await next.lease.list()).count).toBe(3);
      const resumed = await cluster.proa(watch);
      expect([resumed.status, resumed.stdout, readFileSync(cursor, "utf8")]).toEqual([5, "", saved]);
      expect(resumed.stderr).toContain("delete the cursor");
      await until("the lease is lost", () => Promise.resolve(renewing.lost.aborted));
    }, 1));

/**
 * Running work follows a restore or recovery of its own cluster, and no other cluster at the same address. Nothing that a
 * client keeps from a cluster names something else afterwards.
 */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { rejection } from "../helpers/errors.ts";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";

const ttlMs = 600_000;
const otherCluster = { code: "DATA_FOREIGN", reason: "other_cluster" };
const codeOf = async (call) => (await rejection(call)).code;
const save = (cluster, name = "backup") => cluster.exits(0, `backup save ${name}`);
const unused = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);

/** Starts all nodes on empty directories, or on a backup. Returns the output of the last restore. */
async function replace(cluster, backup = null) {
  let output = "";
  for (const id of cluster.ids) {
    await cluster.kill(id);
    rmSync(cluster.data(id), { recursive: true });
    const target = `--id ${id} --servers '${cluster.servers}' --data n${id}`;
    if (backup !== null) output = await cluster.exits(0, `backup restore ${backup} ${target}`);
  }
  for (const id of cluster.ids) cluster.start(id);
  await cluster.leader();
  return output;
}

/** Two of its endpoints have no node, as with the default endpoints and a single node. */
function startCommand(cluster, ...args) {
  const child = spawn(proaBinary(), ["-e", [cluster.endpoints, ...unused].join(), ...args], {
    cwd: cluster.directory,
  });
  const command = {
    stdin: child.stdin,
    stdout: "",
    stderr: "",
    status: once(child, "close").then(([status]) => status),
    async [Symbol.asyncDispose]() {
      child.kill();
      await command.status;
    },
  };
  for (const name of ["stdout", "stderr"]) child[name].on("data", (text) => (command[name] += text));
  return command;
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

test("a restore issues no lease id or revision again, in any space", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    await cluster.client().admin.createSpace({ name: "team" });
    const main = cluster.client();
    const team = cluster.client("team");
    await save(cluster);
    const old = [await work(main), await work(team)];
    expect(await replace(cluster, "backup")).toContain("so that fencing tokens keep rising");
    const first = await expectFenced(main, old[0]);
    await expectFenced(team, old[1]);
    const headers = { "last-event-id": String(old[0].revision) };
    expect((await fetch(`http://${cluster.endpoint(1)}/v1/watch`, { headers })).status).toBe(410);

    await replace(cluster, "backup");
    await expectFenced(main, first);
  }));

test("after a restore, the holder and the waiter of a lock remove their saved entries", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    const held = await client.lock("job", { ttlMs });
    const queued = Promise.withResolvers();
    const waiting = client.lock("job", { ttlMs, value: "second", timeoutMs: 40_000, onWaiting: queued.resolve });
    await queued.promise;
    await save(cluster);
    await replace(cluster, "backup");
    await held.release();
    expect((await waiting).token).toBeGreaterThan(1e9);
    expect((await client.lease.list()).count).toBe(1);
  }));

test("proa lock removes its saved entry when a restore has ended its program", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const holder = cluster.host.run("proa lock job --ttl 15s -- sleep 100");
    await until(async () => (await cluster.exits(0, "locks")).includes("job"));
    await save(cluster);
    await replace(cluster, "backup");
    expect((await holder).stderr).toContain("restored or replaced");
    expect(await cluster.exits(0, "locks")).not.toContain("job");
  }));

test("a recovery from a node that missed writes issues none of their numbers again, also after a restart", () =>
  withEmbedded(async (cluster) => {
    const client = cluster.client();
    await client.put("k", "first");
    await cluster.caughtUp();
    await cluster.kill(3);
    const old = await work(client);
    for (const id of cluster.ids) await cluster.kill(id);
    const stdout = await cluster.exits(0, "node recover --data n3 --yes --json");
    expect(JSON.parse(stdout)).toMatchObject({ revision: 2, skipped_revisions: expect.any(Number) });
    for (let starts = 0; starts < 2; starts++) {
      await cluster.kill(3);
      cluster.start(3);
      await cluster.leader();
    }
    await expectFenced(cluster.client(), old);
  }));

for (const [event, happen] of Object.entries({
  "a restore that reuses revisions": async (cluster) =>
    expect(await replace(cluster, "backup --bump-revision 0")).toContain("fencing tokens do not keep rising"),
  "the replacement of a space": async (cluster) => {
    await cluster.client().admin.removeSpace("team");
    await cluster.client().admin.createSpace({ name: "team" });
  },
}))
  test(`locks, kept leases, scans, updates and cursors notice ${event}`, () =>
    withEmbedded({ nodes: 1 }, async (cluster) => {
      await cluster.client().admin.createSpace({ name: "team" });
      await save(cluster);
      const fill = async (client, value) => {
        for (const key of ["a", "b"]) await client.put(key, value);
        await client.lease.grant({ id: 7, ttlMs });
        return client.lock("job", { ttlMs, value: "the same on all hosts" });
      };
      const old = cluster.client("team");
      const lock = await fill(old, "old");
      const kept = await old.lease.keepAlive(7);
      await old.lease.grant({ id: 8, ttlMs: 9000 });
      const renewing = await old.lease.keepAlive(8);
      const scan = old.scan({}, { limit: 1 });
      await scan.next();
      const cursor = join(cluster.directory, "cursor");
      const watch = "kv watch --space team --from 2 --count 1 --cursor cursor";
      await cluster.exits(0, watch);
      const saved = readFileSync(cursor, "utf8");

      const next = cluster.client("team");
      const updated = await old.update("a", async (value) => {
        if (value === "new") return "from new";
        await happen(cluster);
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
      await until("the lease is lost", () => renewing.lost.aborted);
    }));

test("mirrors, waits, lock waiters and registrations reject three empty nodes with the same cluster id", () =>
  withEmbedded(async (cluster) => {
    const client = cluster.client();
    await client.put("app/a", "old");
    const waiting = rejection(client.waitFor({ key: "app/a", gone: true }));
    const loops = [client.mirror({ prefix: "app/" }), client.prefix("app/").follow()];
    for (const loop of loops) await loop.next();
    const held = await client.lock("job", { ttlMs });
    const queued = Promise.withResolvers();
    const locking = rejection(client.lock("job", { ttlMs, onWaiting: queued.resolve }));
    await queued.promise;
    const registration = await client.register("web", "here", { ttlMs });
    const watch = client.watch({}, { initial: true });
    await watch.next();

    await replace(cluster);
    for (const loop of loops) expect(await rejection(loop.next())).toMatchObject(otherCluster);
    expect(await waiting).toMatchObject(otherCluster);
    expect(await locking).toMatchObject(otherCluster);
    expect(await rejection(Array.fromAsync(watch))).toMatchObject({ code: "FUTURE_REVISION" });
    await until(() => held.lost.aborted && registration.error?.reason === "other_cluster");
    await held.release();
    expect((await client.range({})).items).toEqual([]);
    expect(await client.put("app/b", "a new call uses the new cluster")).toEqual({ ok: true, revision: 2 });
  }));

test("a cursor and a batch reject a new cluster that has passed their revision", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    await using batch = startCommand(cluster, "kv", "batch");
    batch.stdin.write("put a old\n");
    await until(() => batch.stdout !== "");
    const watch = "proa kv watch --from 2 --count 1 --cursor cursor";
    await cluster.host.ok(watch);

    await replace(cluster);
    for (const key of ["b", "c"]) await client.put(key, "new");
    expect(await cluster.host.run(watch)).toMatchObject({ status: 5, stdout: "" });
    batch.stdin.end("del b\n");
    expect(await batch.status).toBe(9);
    expect((await client.get("b")).text).toBe("new");
  }));

test("a cursor that was saved inside its first revision rejects a new cluster", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    await client.apply("jobs/", { a: "old", b: "old" });
    const watch = "proa kv watch --prefix jobs/ --from 2 --count 1 --cursor cursor";
    await cluster.host.ok(watch);

    await replace(cluster);
    await client.put("jobs/c", "new");
    expect(await cluster.host.run(watch)).toMatchObject({ status: 5, stdout: "" });
  }));

test("proa run ignores a new cluster and its restore, and follows a restore and a recovery of its own", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    await client.put("app/a", "saved");
    await save(cluster, "own");
    await client.put("app/a", "first");
    const options = ["--prefix", "app/", "--restart", "--debounce", "1ms"];
    await using run = startCommand(cluster, "run", ...options, "--", "sh", "-c", 'echo "$A"; exec sleep 100');
    const warnings = () => run.stderr.split("belong to another cluster").length - 1;
    await until(() => run.stdout !== "");

    await replace(cluster);
    await client.put("app/a", "foreign");
    await save(cluster, "foreign");
    await until(() => warnings() === 1);
    await replace(cluster, "own");
    await until(() => run.stdout.includes("saved"));

    await cluster.kill(1);
    await cluster.exits(0, "node recover --data n1 --yes");
    cluster.start(1);
    await client.put("app/a", "recovered");
    await until(() => run.stdout.includes("recovered"));

    await replace(cluster, "foreign");
    await until(() => warnings() === 2);
    expect(run.stdout).toBe("first\nsaved\nrecovered\n");
  }));

test("running clients follow the recovery of one of their three endpoints, and stay when the other nodes return", () =>
  withEmbedded(async (cluster) => {
    const client = cluster.client();
    const administrator = cluster.client();
    await client.put("app/a", "old");
    await administrator.admin.settings();
    const states = client.prefix("app/").follow();
    await states.next();
    const lock = await client.lock("job", { ttlMs });
    await using wait = startCommand(cluster, "wait", "key", "app/b", "--timeout", "5m");
    await using batch = startCommand(cluster, "kv", "batch", "--timeout", "30s");
    batch.stdin.write("put ready 1\n");
    await until(() => batch.stdout !== "");
    await cluster.caughtUp();

    for (const id of cluster.ids) await cluster.kill(id);
    await cluster.exits(0, "node recover --data n3 --yes");
    cluster.start(3);
    await cluster.statusOf(3);
    batch.stdin.write("put app/b new\n");
    await Promise.all([client.put("app/a", "new"), administrator.admin.changeSettings({ history_revisions: 7 })]);
    expect(await wait.status).toBe(0);
    expect(batch.stderr).toContain(`continuing in the cluster that was recovered at ${cluster.endpoint(3)}`);
    await until(async () => (await states.next()).value.get("a") === "new");
    await until(() => lock.lost.aborted);

    await cluster.kill(3);
    for (const id of [1, 2]) cluster.start(id);
    await until(async () => (await cluster.status(1))?.leader ?? false);
    await cluster.statusOf(2);
    const calls = [client.get("app/a"), administrator.admin.settings()];
    cluster.start(3);
    expect(await Promise.all(calls)).toMatchObject([{ text: "new" }, { history_revisions: 7 }]);
  }));

test("the file of a document outlasts an outage and a new cluster, and follows a restore", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    const watch = (name) => startCommand(cluster, "kv", "watch", "--prefix", "app/", "--write", name);
    const at = (name) => join(cluster.directory, name);
    const portIn = (name) => existsSync(at(name)) && JSON.parse(readFileSync(at(name), "utf8")).port;
    await client.apply("app/", { port: 1 });
    await save(cluster, "own");
    await client.apply("app/", { port: 2 });
    await using running = watch("running.json");
    await until(() => portIn("running.json") === 2);

    await cluster.kill(1);
    copyFileSync(at("running.json"), at("restarted.json"));
    await using restarted = watch("restarted.json");
    await until(() => restarted.stderr.includes("retrying"));
    await replace(cluster);
    await until(() => running.stderr.includes("another cluster") && restarted.stderr.includes("there are no keys"));
    expect([portIn("running.json"), portIn("restarted.json")]).toEqual([2, 2]);
    await replace(cluster, "own");
    await until(() => portIn("running.json") === 1 && portIn("restarted.json") === 1);

    await replace(cluster);
    await cluster.client().apply("app/", { port: 3 });
    await until(() => [running, restarted].every(({ stderr }) => stderr.split("another cluster").length === 3));
    expect([portIn("running.json"), portIn("restarted.json")]).toEqual([1, 1]);
  }));

test("a new cluster removes no written file, whether the watch keeps running or is started again", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    const at = (name) => join(cluster.directory, name);
    const watch = (name) => ["kv", "watch", "--prefix", "app/", "--write", at(name)];
    const writeOnce = (name) => cluster.host.ok(`proa ${watch(name).join(" ")} --count 1 2>&1 >/dev/null`);
    const filesIn = (name) =>
      readdirSync(at(name))
        .filter((file) => !file.startsWith("."))
        .sort()
        .join();
    await client.put("app/a", "1");
    await save(cluster, "own");
    await client.put("app/b", "1");
    await using running = startCommand(cluster, ...watch("running"));
    for (const name of ["restarted", "moved"]) await writeOnce(name);
    await until(() => existsSync(at("running/b")));

    await replace(cluster);
    await using restarted = startCommand(cluster, ...watch("restarted"));
    await until(() => running.stderr.includes("another cluster") && restarted.stdout !== "");
    expect([filesIn("running"), filesIn("restarted")]).toEqual(["a,b", "a,b"]);
    expect(restarted.stderr).toContain("another cluster");
    await replace(cluster, "own");
    await until(() => filesIn("running") === "a" && filesIn("restarted") === "a");

    await replace(cluster);
    await client.put("app/c", "1");
    await writeOnce("moved");
    expect(filesIn("moved")).toBe("a,b,c");
    await client.delete("app/c");
    expect(await writeOnce("moved")).toBe("");
    expect(filesIn("moved")).toBe("a,b");
  }));

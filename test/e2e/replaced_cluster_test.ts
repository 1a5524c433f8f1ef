/** Running work follows a restore or recovery of its own cluster, and no other cluster at the same address. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/mod.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { rejection } from "../helpers/errors.ts";
import { nightlyTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";

const ttlMs = 600_000;
const otherCluster = { code: "DATA_FOREIGN", reason: "other_cluster" };
const clientOf = (cluster) => connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 30_000 });

async function succeed(cluster, ...args) {
  const result = await cluster.proa([...args, "--timeout", "30s"]);
  expect(result.status, result.stderr).toBe(0);
  return result;
}

const save = (cluster, name) => succeed(cluster, "backup", "save", join(cluster.directory, name));

/** Starts all nodes on empty directories, or on a backup. */
async function replace(cluster, backup = null) {
  for (const id of cluster.ids) {
    await cluster.kill(id);
    rmSync(cluster.data(id), { recursive: true });
    const target = ["--id", String(id), "--servers", cluster.servers, "--data", cluster.data(id)];
    if (backup !== null) await succeed(cluster, "backup", "restore", join(cluster.directory, backup), ...target);
  }
  for (const id of cluster.ids) cluster.start(id);
  await cluster.leader();
}

/** Two of its endpoints have no node, as with the default endpoints and a single node. */
function startCommand(cluster, ...args) {
  const child = spawn(proaBinary(), ["-e", `${cluster.endpoints},127.0.0.1:1,127.0.0.1:2`, ...args], {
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

nightlyTest("mirrors, waits, lock waiters and registrations reject three empty nodes with the same cluster id", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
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
  }),
);

test("a cursor and a batch reject a new cluster that has passed their revision", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    await using batch = startCommand(cluster, "kv", "batch");
    batch.stdin.write("put a old\n");
    await until(() => batch.stdout !== "");
    const watch = ["kv", "watch", "--from", "2", "--count", "1", "--cursor", join(cluster.directory, "cursor")];
    await succeed(cluster, ...watch);

    await replace(cluster);
    for (const key of ["b", "c"]) await client.put(key, "new");
    expect(await cluster.proa(watch)).toMatchObject({ status: 5, stdout: "" });
    batch.stdin.end("del b\n");
    expect(await batch.status).toBe(9);
    expect((await client.get("b")).text).toBe("new");
  }, 1));

test("proa run ignores a new cluster and its restore, and follows a restore and a recovery of its own", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    await client.put("app/a", "saved");
    await save(cluster, "own");
    await client.put("app/a", "first");
    const program = ["sh", "-c", 'echo "$A"; exec sleep 100'];
    await using run = startCommand(
      cluster,
      "run",
      "--prefix",
      "app/",
      "--restart",
      "--debounce",
      "1ms",
      "--",
      ...program,
    );
    const warnings = () => run.stderr.split("belong to another cluster").length - 1;
    await until(() => run.stdout !== "");

    await replace(cluster);
    await client.put("app/a", "foreign");
    await save(cluster, "foreign");
    await until(() => warnings() === 1);
    await replace(cluster, "own");
    await until(() => run.stdout.includes("saved"));

    await cluster.kill(1);
    await succeed(cluster, "node", "recover", "--data", cluster.data(1), "--yes");
    cluster.start(1);
    await client.put("app/a", "recovered");
    await until(() => run.stdout.includes("recovered"));

    await replace(cluster, "foreign");
    await until(() => warnings() === 2);
    expect(run.stdout).toBe("first\nsaved\nrecovered\n");
  }, 1));

test("running clients follow the recovery of one of their three endpoints, and stay when the other nodes return", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    using administrator = clientOf(cluster);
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
    await succeed(cluster, "node", "recover", "--data", cluster.data(3), "--yes");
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

nightlyTest("a new cluster removes no written file, whether the watch keeps running or is started again", () =>
  withCluster(async (cluster) => {
    using client = clientOf(cluster);
    const at = (name) => join(cluster.directory, name);
    const watch = (name) => ["kv", "watch", "--prefix", "app/", "--write", at(name)];
    const filesIn = (name) =>
      readdirSync(at(name))
        .filter((file) => !file.startsWith("."))
        .sort()
        .join();
    await client.put("app/a", "1");
    await save(cluster, "own");
    await client.put("app/b", "1");
    await using running = startCommand(cluster, ...watch("running"));
    for (const name of ["restarted", "moved"]) await succeed(cluster, ...watch(name), "--count", "1");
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
    await succeed(cluster, ...watch("moved"), "--count", "1");
    expect(filesIn("moved")).toBe("a,b,c");
    await client.delete("app/c");
    expect((await succeed(cluster, ...watch("moved"), "--count", "1")).stderr).toBe("");
    expect(filesIn("moved")).toBe("a,b");
  }, 1),
);

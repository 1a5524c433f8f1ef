/** Clusters that come from one state, in any order, never issue a number of an earlier cluster. */
import { expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

const ttlMs = 600_000;

/** Prepares the directories `NAME1`, `NAME2` and so on. */
async function restore(cluster, backup: string, name: string): Promise<void> {
  for (const id of cluster.ids)
    await cluster.exits(0, `backup restore ${backup} --id ${id} --servers '${cluster.servers}' --data ${name}${id}`);
}

async function switchTo(cluster, name: string): Promise<void> {
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of cluster.ids) cluster.start(id, join(cluster.directory, `${name}${id}`));
  await cluster.leader();
}

/** Takes a fencing token and a lease in each space, and checks that they exceed all earlier ones. */
function risingNumbers(cluster, spaces = ["default"]): () => Promise<void> {
  const highest = new Map(spaces.map((space) => [space, { token: 0, lease: 0 }]));
  let count = 0;
  return async () => {
    for (const [space, before] of highest) {
      const client = cluster.client(space);
      const { id: lease } = await client.lease.grant({ ttlMs });
      const { token } = await client.lock(`job${count++}`, { ttlMs });
      expect(token).toBeGreaterThan(before.token);
      expect(lease).toBeGreaterThan(before.lease);
      highest.set(space, { token, lease });
    }
  };
}

test("numbers rise through restores of older and newer backups, also if they start in another order", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    await cluster.client().admin.createSpace({ name: "team" });
    const expectRise = risingNumbers(cluster, ["default", "team"]);
    await cluster.exits(0, "backup save older");
    await expectRise();
    await restore(cluster, "older", "early");
    await restore(cluster, "older", "first");
    await switchTo(cluster, "first");
    await expectRise();
    await cluster.exits(0, "backup save newer");
    for (const name of ["second", "third"]) await restore(cluster, "newer", name);
    for (const name of ["third", "second", "early"]) {
      await expectRise();
      await switchTo(cluster, name);
    }
    await expectRise();
  }));

test("numbers rise through two recoveries from copies of one directory", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const expectRise = risingNumbers(cluster);
    await expectRise();
    await cluster.kill(1, "SIGTERM");
    for (const name of ["a", "b"]) {
      cpSync(cluster.data(1), join(cluster.directory, `${name}1`), { recursive: true });
      await cluster.exits(0, `node recover --data ${name}1 --yes`);
    }
    for (const name of ["b", "a"]) {
      await switchTo(cluster, name);
      await expectRise();
    }
  }));

test("a static cluster that is restored again without a salt rejects the locks, cursors and undos of the first restore", () =>
  withEmbedded(async (cluster) => {
    const expectRise = risingNumbers(cluster);
    await cluster.exits(0, "backup save backup");
    const apply = async (value: string): Promise<string> =>
      JSON.parse(await cluster.host.ok(`echo 'a: ${value}' | proa kv apply - --from yaml --prefix app/ --json`)).undo;
    await restore(cluster, "backup", "first");
    await switchTo(cluster, "first");
    const client = cluster.client();
    const printedUndo = await apply("old");
    const applied = await client.apply("lib/", { a: "old" });
    const kept = await client.lock("kept", { ttlMs: 6000 });
    const watch = "proa kv watch --from 2 --count 1 --cursor cursor";
    await cluster.host.ok(watch);
    await expectRise();
    const { cluster_id: firstId } = await cluster.statusOf(1);

    await restore(cluster, "backup", "second");
    await switchTo(cluster, "second");
    await apply("new");
    await client.apply("lib/", { a: "new" });
    await expectRise();
    await cluster.caughtUp();
    expect((await cluster.statuses()).map(({ cluster_id: id }) => id)).toEqual([firstId, firstId, firstId]);
    expect(await cluster.host.run(printedUndo)).toMatchObject({ status: 5 });
    expect(await rejection(applied.undo())).toMatchObject({ code: "COMPACTED" });
    expect(await cluster.host.run(watch)).toMatchObject({ status: 5, stdout: "" });
    await until("the lock is lost", () => kept.lost.aborted);
    expect(await cluster.exits(0, "kv ls")).toMatch(/app\/a[^]*lib\/a/);
  }));

test("the undo of an apply fails after a restore that issues its revisions again", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    await cluster.exits(0, "backup save backup");
    const applied = await client.apply("app/", { a: "old" });
    await restore(cluster, "backup --bump-revision 0", "reused");
    await switchTo(cluster, "reused");
    expect(await cluster.client().apply("app/", { a: "new" })).toMatchObject({ revision: applied.revision });
    expect(await rejection(applied.undo())).toMatchObject({ code: "COMPACTED", reason: "other_history" });
    expect((await client.get("app/a")).text).toBe("new");
  }));

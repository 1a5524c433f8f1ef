/** Directories in which a release has left a loss or a wrong value. This build must detect both. */
import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readStartRecord } from "../../../src/server/start_record.ts";
import { unraisedSample, withStoppedSample } from "../../cluster/sample_cluster.ts";
import { proaBinary } from "../../helpers/binary.ts";
import { until } from "../../helpers/until.ts";

const lost = "0.7.0/lost.tar.gz";

// Nodes 1 and 2 acknowledged `last` while node 3 was down. Node 2 then lost its write-ahead log.
test.each([
  ["right after the loss", "w2"],
  ["after it has recorded the loss", "waiting"],
])("a node of 0.7.0 %s waits for the other holder of the write, even without its commit note", (_, second) =>
  withStoppedSample({ file: lost, name: "lost", directories: ["w1", second, "w3"] }, async (cluster) => {
    rmSync(join(cluster.data(2), "raft.db-committed"));
    for (const id of [2, 3]) cluster.start(id);
    await until("node 2 waits for node 1", async () => (await cluster.status(2))?.refill?.awaited.join() === "1");
    await cluster.exits(3, "get first --timeout 2s");
    cluster.start(1);
    await cluster.untilAtFloor();
    await cluster.untilEqual();
    expect((await cluster.replicaOn(2)).map(({ key }) => key)).toContain("last");
  }),
);

test("a cluster of 0.7.0 cannot accept a loss, because its revisions would repeat", () =>
  withStoppedSample({ file: lost, name: "lost", directories: ["w1", "w2", "w3"] }, async (cluster) => {
    const refusal = await cluster.exits(3, `node repair --accept-loss --data ${cluster.data(2)} --yes`);
    expect(refusal).toMatch(/feature level 10[^]*node recover/);
  }));

test("a cluster that loses its upgrade with the last writes accepts that, and returns to the level", () =>
  withStoppedSample(
    unraisedSample,
    async (cluster) => {
      await cluster.startAll();
      for (const id of cluster.ids) await cluster.kill(id, "SIGTERM");
      await cluster.startAll();
      await cluster.exits(0, "cluster upgrade --yes");
      for (const id of cluster.ids)
        await until("it is recorded", () => readStartRecord(cluster.data(id))?.level === 10);
      await Promise.all(cluster.ids.map((id) => cluster.kill(id, "SIGKILL")));
      for (const id of cluster.ids) {
        rmSync(join(cluster.data(id), "raft.db-wal"));
        await cluster.exits(0, `node repair --accept-loss --data ${cluster.data(id)} --yes`);
      }
      for (const id of cluster.ids) cluster.start(id);
      await cluster.untilDone("the level is 10", (all) => all.every((status) => status?.level.agreed === 10));
    },
    { programs: { 1: [proaBinary()], 2: [proaBinary()], 3: [proaBinary()] } },
  ));

test("a sole voter of 0.7.0 that has lost a write starts only after the loss is accepted", () =>
  withStoppedSample({ file: lost, name: "single", directories: ["single"] }, async (cluster) => {
    const start = `proa node start --id 1 --servers ${cluster.servers} --cluster single --data single`;
    await cluster.host.fails(start, 9, "--accept-loss");
    expect(await cluster.exits(0, "node repair --accept-loss --data single --yes")).toContain("feature level 10");
    cluster.start(1);
    await until("the level has risen", async () => (await cluster.status(1))?.level.agreed === 10);
    expect(await cluster.output("kv ls --keys-only")).toBe("first");
  }));

// Both values have the same length and checksum. Node 3 has replaced its corrupt `second` by a copy of `first`.
test("the doctor finds a value that 0.5.0 has repaired wrongly, and a repair of the node corrects it", () =>
  withStoppedSample({ file: "0.5.0/wrong_repair.tar.gz" }, async (cluster) => {
    await cluster.startAll();
    const second = (): Promise<string> => cluster.read("/v1/spaces/app/kv/second?consistency=stale", 3);
    await until("node 3 has the wrong value", async () => (await second()).startsWith("<first>"));
    expect(await cluster.exits(7, "doctor --scrub")).toContain(
      "node 3 differs from nodes 1 and 2 in key second in space app",
    );
    await cluster.kill(3);
    await cluster.exits(0, "node repair --data n3");
    await cluster.restart(3);
    await until("node 3 has the value", async () => (await second()).startsWith("<second>"));
    expect((await cluster.proa("doctor --scrub")).stdout).not.toMatch(/differ|not compared/);
  }));

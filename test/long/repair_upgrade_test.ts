/** Repairs beside nodes of 0.5.0, which select a copy by its checksum. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { obstacleToReleasedBuilds, release050, releasedBinary } from "../helpers/released_build.ts";
import { sealedRecord } from "../helpers/sealed_record.ts";
import { until } from "../helpers/until.ts";

const recordOf = (key: string): Buffer => sealedRecord(key, 4096);

function flipBit(cluster: ProcessCluster, id: number, key: string): void {
  const folder = join(cluster.data(id), "segments");
  for (const path of readdirSync(folder).map((name) => join(folder, name))) {
    const bytes = readFileSync(path);
    const offset = bytes.indexOf(recordOf(key));
    if (offset === -1) continue;
    bytes[offset + 100] ^= 1;
    writeFileSync(path, bytes);
  }
}

/** The name in the record that a node returns. */
function readRecord(cluster: ProcessCluster, id: number, key: string): Promise<string> {
  return until(`node ${id} serves ${key}`, async () => {
    const response = await cluster.fetch(id, `/v1/spaces/app/kv/${key}?consistency=stale`).catch(() => null);
    return response?.ok === true && /<(\w+)>/.exec(await response.text())[1];
  });
}

test.skipIf(obstacleToReleasedBuilds() !== null)(
  "an upgraded node takes no ambiguous copy, and the doctor finds the one that a node of 0.5.0 has taken",
  () => {
    const old = [releasedBinary(release050)];
    const programs: Record<number, readonly string[]> = { 1: old, 2: old, 3: old };
    return withEmbedded({ programs }, async (cluster) => {
      await cluster.ok("space", "create", "app");
      const client = cluster.client("app");
      await client.txn({ then: ["first", "second"].map((put) => ({ put, value: recordOf(put) })) });
      await client.put("single", recordOf("single"));
      await cluster.proa(["cluster", "compact", "--erase", "--space", "app"]); // moves the values to segments
      const restart = async (id: number, change: () => void): Promise<void> => {
        await cluster.kill(id, "SIGTERM");
        change();
        cluster.start(id);
        await cluster.caughtUp();
      };

      await restart(2, () => {
        delete programs[2];
        for (const key of ["single", "second"]) flipBit(cluster, 2, key);
      });
      expect(await readRecord(cluster, 2, "single")).toBe("single");
      expect(cluster.log(2)).toContain("value repaired");
      expect(await readRecord(cluster, 2, "second")).toBe("second");
      await until("a snapshot has repaired node 2", () => cluster.log(2).includes("replica repaired"));

      await restart(3, () => flipBit(cluster, 3, "second"));
      expect(await readRecord(cluster, 3, "second")).toBe("first");
      await restart(3, () => delete programs[3]);
      expect((await cluster.proa(["doctor", "--scrub"])).stdout).toContain("the values of node 1 were not compared");
      await restart(1, () => delete programs[1]);
      const { status, stdout } = await cluster.proa(["doctor", "--scrub"]);
      expect(stdout).toContain("node 3 differs from nodes 1 and 2 in key second in space app");
      expect([status, stdout.includes(`proa node repair --data ${cluster.data(3)}`)]).toEqual([7, true]);

      await cluster.kill(3);
      await cluster.exits(0, "node repair --data n3");
      await restart(3, () => undefined);
      expect(await readRecord(cluster, 3, "second")).toBe("second");
      expect((await cluster.proa(["doctor", "--scrub"])).stdout).not.toMatch(/differ|not compared/);
    });
  },
);

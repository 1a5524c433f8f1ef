/** Requests that wait for values on a slow disk. Virtual time stands still in a busy loop, which fails the test. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

const slowDisk = { values: { cacheBytes: 0, loadMs: 200 } };
const large = (letter: string) => letter.repeat(1000);

test("a node is idle while a compaction waits for the previous value of a watch", () =>
  inVirtualTime({ ...slowDisk, nodes: 1 }, async ({ world, client }) => {
    await client.put("k", large("a"));
    const change = client.watch({ key: "k" }, { previous: true }).next();
    await world.sleep(100);
    const { revision } = await client.put("k", large("b"));
    await client.admin.compact(revision);
    expect((await change).value.events[0].previous.text).toBe(large("a"));
  }));

test("a node is idle while a backup waits for an entry that needs the disk", () =>
  inVirtualTime(slowDisk, async ({ world, client, follower }) => {
    await client.put("k", large("a"));
    const swap = client.txn({ if: [{ key: "k", is: "=", value: large("a") }], then: [{ put: "k", value: "swapped" }] });
    while (!follower.node.view(0).isApplying) await world.sleep(1);
    const stream = await follower.service.context.snapshots.open();
    expect(stream.index).toBe(follower.node.view(0).appliedIndex);
    stream.close();
    expect((await swap).succeeded).toBe(true);
  }));

test("reads that have waited for the disk get their own values from loads that complete at once", () =>
  inVirtualTime(
    { nodes: 1, values: { cacheBytes: 0, loadMs: 0, loadWeight: 2 ** 24 } },
    async ({ world, client, leader }) => {
      const keys = ["a", "b", "c"];
      for (const key of keys) await client.put(key, large(key));
      leader.disk.hang();
      const reads = [];
      for (const key of keys) {
        reads.push(client.get(key));
        await world.sleep(20);
      }
      leader.disk.release();
      expect((await Promise.all(reads)).map(({ text }) => text)).toEqual(keys.map(large));
    },
  ));

test("a follower loads the values of its queued entries together", () =>
  inVirtualTime({ values: { loadMs: 200 } }, async ({ world, client, leader, follower }) => {
    const keys = Array.from({ length: 40 }, (_, at) => `k${at}`);
    for (const key of keys) await client.put(key, large("a"));
    await world.sleep(100);
    follower.node.storeOf(0).files.large.evict(Infinity);
    follower.disk.hang();
    for (const key of keys) await client.txn({ if: [{ key, value: large("a") }], then: [{ put: key, value: "" }] });
    const { revision } = leader.node.view(0);
    follower.disk.release();
    await world.sleep(3000); // one load after the other would take 8 s
    expect(follower.node.view(0).revision).toBe(revision);
  }));

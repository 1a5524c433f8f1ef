/** Reads that are waiting when a new leader is elected. */
import { expect, test } from "bun:test";
import { type EtcdClient, withEtcdCluster } from "./etcd_cluster.ts";
import { opGet, put, range, txn } from "./kv_calls.ts";

/** Reads one key, a streamed range, a filtered range and a transaction. Returns each result or error message. */
function readAll(client: EtcdClient): Promise<readonly string[]> {
  const ranges = [range(client, "k"), range(client, "k", "l"), range(client, "k", "l", { min_mod_revision: 1 })];
  const reads = [...ranges.map(async (read) => (await read).found), txn(client, { then: [opGet("k")] })];
  return Promise.all(reads.map((read) => read.catch((error: unknown) => (error as Error).message)));
}

test("a leader change fails the Go client's pending ranges, and all other reads succeed", () =>
  withEtcdCluster(async (client, { cluster }) => {
    const go = await client.withMetadata({ "client-api-version": "3.6" });
    await put(client, "k", "1");
    await range(client, "k");
    await cluster.loseLeader(...cluster.ids);
    const [ofGo, ofOther] = [readAll(go), readAll(client)];
    // A response on the same connection shows that the node has received the earlier calls.
    for (const one of [go, client]) expect((await range(one, "k", null, { serializable: true })).found).toBe("k=1");
    cluster.heal();
    const changed = "etcdserver: leader changed";
    expect(await ofGo).toEqual([changed, changed, changed, "then, [k=1]/1"]);
    expect(await ofOther).toEqual(["k=1", "k=1", "k=1", "then, [k=1]/1"]);
  }));

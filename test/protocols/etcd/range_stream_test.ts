/** `RangeStream` of etcd 3.7. */
import { expect, test } from "bun:test";
import type { RangeResponse } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { type EtcdClient, all, bytes, withEtcdCluster, withEtcdNode } from "./etcd_cluster.ts";
import { put } from "./kv_calls.ts";
import { enableUsers, post } from "./more_calls.ts";

const everything = { key: all, range_end: all };

async function partsOf(
  client: EtcdClient,
  request: object,
  afterFirst?: () => Promise<unknown>,
): Promise<RangeResponse[]> {
  const stream = client.stream("KV/RangeStream");
  stream.send(request);
  stream.halfClose();
  const parts = [(await stream.next()).range_response];
  await afterFirst?.();
  while (parts.at(-1).header === null) parts.push((await stream.next()).range_response);
  expect(await stream.ended()).toBeNull();
  return parts;
}

test("the merged messages of a stream equal the range, and only the last has a header and a count", () =>
  withEtcdCluster(async (client) => {
    const lease = 2n ** 62n;
    await post(client, "lease/grant", { ID: String(lease), TTL: 600 });
    for (let number = 10; number < 30; number++) await put(client, `k${number}`, "v".repeat(200_000), { lease });
    const options = [{}, { limit: 7 }, { limit: 20 }, { keys_only: true }, { count_only: true }, { revision: 5 }];
    for (const request of [...options.map((option) => ({ ...everything, ...option })), { key: bytes("none") }]) {
      const parts = await partsOf(client, request);
      const whole = await client.invoke("KV/Range", request);
      expect({ ...parts.at(-1), kvs: parts.flatMap(({ kvs }) => kvs) }).toEqual(whole);
      expect(parts.slice(0, -1).filter(({ count, more }) => count > 0 || more)).toEqual([]);
    }
    const parts = await partsOf(client, everything, () => put(client, "k99", "later"));
    expect(parts.map(({ kvs }) => kvs.length)).toEqual([3, 3, 3, 3, 3, 3, 2]);
    expect(parts.at(-1)).toMatchObject({ count: 20, header: { revision: 21 } });
  }));

test("a stream fails for a sort order, a filter, a compacted revision and keys without permission", () =>
  withEtcdNode(async (client) => {
    for (const value of ["1", "2"]) await put(client, "a", value);
    await post(client, "kv/compaction", { revision: 3 });
    await expect(partsOf(client, { ...everything, sort_order: 2 })).rejects.toThrow("custom sort orders");
    await expect(partsOf(client, { ...everything, min_mod_revision: 2 })).rejects.toThrow("revision filters");
    await expect(partsOf(client, { ...everything, revision: 2 })).rejects.toThrow("has been compacted");
    const app = await (await enableUsers(client))(client);
    await expect(partsOf(app, everything)).rejects.toThrow("permission denied");
    expect(await partsOf(app, { key: bytes("a") })).toHaveLength(1);
    app.close();
  }));

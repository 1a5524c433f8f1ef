/** Spaces over the etcd API: a header selects the space, on any node. */
import { expect, test } from "bun:test";
import { grpcCodes } from "../../../src/net/http2/mod.ts";
import { bytes, text, withEtcdCluster } from "./etcd_cluster.ts";
import { opPut, put, range, txn } from "./kv_calls.ts";
import { rejection } from "../../helpers/errors.ts";
import { until } from "../../helpers/until.ts";
import { createRequest } from "./more_calls.ts";

test("each space has its own keys, leases and revisions, even via a node that does not host it", () =>
  withEtcdCluster(async (_, { client: library, clients }) => {
    await library.admin.createSpace({ name: "a", voters: [1] });
    for (const { url, withMetadata } of clients) {
      const client = await withMetadata({ "proa-space": "a" });
      const { revision } = await put(client, "k", url);
      const watch = client.stream("Watch/Watch");
      watch.send(createRequest({ key: bytes("k") }));
      expect((await watch.next()).created).toBe(true);
      expect(await txn(client, { then: [opPut("k", "txn", { prev_kv: true })] })).toBe(`then, put over k=${url}`);
      const { events } = await watch.next();
      expect(events.map(({ kv }) => [text(kv?.value), kv?.mod_revision])).toEqual([["txn", revision + 1]]);
      const lease = 2n ** 60n + BigInt(revision);
      await client.invoke("Lease/LeaseGrant", { TTL: 60, ID: lease });
      await put(client, "k", "txn", { lease });
      expect((await watch.next()).events).toMatchObject([{ kv: { lease } }]);
      await put(client, "unwatched", "");
      watch.send({ progress_request: {} });
      expect(await watch.next()).toMatchObject({ watch_id: -1, header: { revision: revision + 3 } });
      watch.cancel();
      await client.invoke("KV/Compact", { revision });
      await client.invoke("Lease/LeaseGrant", { TTL: 60, ID: 0 });
      expect((await range(client, "k")).found).toBe("k=txn");
      const gateway = await fetch(`${url}/v3/kv/range`, {
        method: "POST",
        headers: { "proa-space": "a" },
        body: JSON.stringify({ key: btoa("k") }),
      });
      const { count, kvs } = await gateway.json();
      expect(count).toBe("1");
      expect(kvs[0].lease).toMatch(/^\d{19}$/);
    }
    const watches = [];
    for (const { withMetadata } of clients) {
      const watch = (await withMetadata({ "proa-space": "a" })).stream("Watch/Watch");
      watch.send(createRequest({ key: bytes("k") }));
      await watch.next();
      watches.push(watch);
    }
    await library.admin.removeSpace("a");
    let endedCount = 0;
    for (const watch of watches) void watch.ended().then(() => endedCount++);
    await until("the watches of the removed space end", () => endedCount === watches.length);
    const [usual] = clients;
    expect(await range(usual, "k")).toMatchObject({ found: "", revision: 1 });
    const lost = await usual.withMetadata({ "proa-space": "b" });
    const message = 'etcdserver: there is no space "b": proa space ls';
    expect(await rejection(put(lost, "k", "v"))).toMatchObject({ code: grpcCodes.notFound, message });
  }));

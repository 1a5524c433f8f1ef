/** A follower can lag behind the changes that were acknowledged. Its responses must include those changes. */
import { expect, test } from "bun:test";
import { SnapshotResponse } from "../../../src/protocols/etcd/proto/cluster_messages.ts";
import { type EtcdClient, text, withEtcdCluster } from "./etcd_cluster.ts";
import { put } from "./kv_calls.ts";
import { post } from "./more_calls.ts";
import { EmptyMessage } from "../../../src/protocols/etcd/proto/kv_messages.ts";

async function snapshotOf(client: EtcdClient): Promise<string> {
  const stream = client.open("etcdserverpb.Maintenance/Snapshot", [EmptyMessage, SnapshotResponse]);
  stream.send({});
  for (let contents = ""; ;) {
    const { blob, remaining_bytes } = await stream.next();
    contents += text(blob);
    if (remaining_bytes === 0) return contents;
  }
}

test("a follower's snapshot includes the write that the follower acknowledged", () =>
  withEtcdCluster(async (client) => {
    for (let round = 0; round < 10; round++) {
      await put(client, "k", `value ${round}`);
      expect((await snapshotOf(client)).includes(`value ${round}`)).toBe(true);
    }
  }));

test("every node reports the latest revision of the users and roles", () =>
  withEtcdCluster(async (client, { clients }) => {
    for (let round = 0; round < 10; round++) {
      await post(client, "auth/role/add", { name: `role${round}` });
      const statuses = await Promise.all(clients.map((one) => post(one, "auth/status")));
      expect(new Set(statuses.map(({ authRevision }) => authRevision)).size).toBe(1);
    }
  }));

test("alarms, the authentication status and snapshots are available without a quorum", () =>
  withEtcdCluster(async (client, { cluster }) => {
    await cluster.loseLeader(...cluster.ids);
    for (const path of ["maintenance/alarm", "auth/status"])
      expect(Object.keys(await post(client, path))).toContain("header");
    expect(await snapshotOf(client)).not.toBe("");
  }));

/** The etcd API of whole nodes, in virtual time. */
import { expect, test } from "bun:test";
import { healthyConditions } from "../../src/sim/world/network.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

test("a nested transaction whose key keeps changing fails after the request timeout, without effect", () =>
  inVirtualTime(async ({ world, follower, newSession }) => {
    world.network.conditions = healthyConditions(150); // fewer writes fit into the timeout
    const { library } = newSession();
    let isDone = false;
    // A write falls between each read and the transaction that follows it.
    const writing = (async () => {
      const puts = [];
      for (; !isDone; await world.sleep(100)) puts.push(library.put("busy", "v"));
      await Promise.all(puts);
    })();
    const compare = [{ target: 2, result: 1, key: Buffer.from("busy"), mod_revision: 0 }];
    const nested = { compare, success: [{ request_put: { key: Buffer.from("result"), value: Buffer.from("v") } }] };
    await library.put("busy", "v");
    const call = "KV/Txn";
    const outcome = await newSession()
      .etcd(follower, call, { success: [{ request_txn: nested }] })
      .catch(String);
    isDone = true;
    await writing;
    expect(outcome).toContain("too many requests");
    expect(await library.get("result")).toBeNull();
  }));

test("a removal that would lose the quorum fails with unhealthy cluster", () =>
  inVirtualTime(async ({ leader, follower, other, newSession }) => {
    other.sleep();
    for (const host of [leader, follower]) {
      const call = "Cluster/MemberRemove";
      expect(await newSession().etcd(host, call, { ID: follower.id }).catch(String)).toContain("unhealthy cluster");
    }
    expect(leader.node.status(0).members.voters).toEqual([1, 2, 3]);
  }));

test("after a crash, the only voter serves no stale read without the writes that it has acknowledged", () =>
  inVirtualTime(async ({ world, leader, follower, other, newSession }) => {
    const remove = "Cluster/MemberRemove";
    for (const { id } of [follower, other]) await newSession().etcd(leader, remove, { ID: id });
    const key = Buffer.from("k");
    await newSession().etcd(leader, "KV/Put", { key });
    leader.crash();
    await world.until(() => leader.node?.catchUpOf(0) === "current", 10_000); // it restarts by itself
    expect(leader.node.view(0).revision).toBe(2);
  }));

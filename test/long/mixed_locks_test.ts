/** Locks between this build and 0.6.0, whose nodes cannot wait for a turn and whose clients read the whole queue. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { freePorts } from "../helpers/free_port.ts";
import {
  obstacleToReleasedBuilds,
  release060,
  releasedBinary,
  releasedCommits,
  releasedSources,
} from "../helpers/released_build.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { bytes, EtcdClient, text } from "../protocols/etcd/etcd_cluster.ts";
import { range } from "../protocols/etcd/kv_calls.ts";
import { onQueued } from "../../src/client/leases/lock.ts";

const obstacle = obstacleToReleasedBuilds();

/** Clients of this build and of 0.6.0 take turns in one semaphore. */
async function takeTurns(endpoints: readonly string[], name: string): Promise<void> {
  const old = await import(join(releasedSources(release060), "src", "connect.ts"));
  using own = connect({ endpoints });
  using released = old.connect({ endpoints });
  const election = own.election(name);
  const leaders = election.observe();
  expect((await leaders.next()).value).toBeNull();
  // A released client records the number of holders only in a value that describes a process.
  const valueOf = (at: number) => (at % 3 === 1 ? JSON.stringify({ host: "old", pid: at, holders: 2 }) : `${at}`);
  const locks = [];
  const held = [];
  for (const [at, client] of [own, released, own, own, released, own].entries()) {
    locks.push(client.lock(name, { holders: 2, value: valueOf(at) }).then((lock) => held.push(at) && lock));
    await until(async () => (await own.range({ prefix: `/proa/lock/${name}/` })).items.length > at);
  }
  const stop = new AbortController();
  const announced = { holders: 2, signal: stop.signal, [onQueued]: ({ holders }) => stop.abort(new Error(holders)) };
  const { message } = await rejection(own.lock(name, announced));
  expect(message).toMatch(/^"0" \(lease \d+\), old \(pid 1\)$/);
  for (const [at, lock] of locks.entries()) {
    await Promise.all(locks.slice(0, at + 2));
    expect(held.toSorted()).toEqual([0, 1, 2, 3, 4, 5].slice(0, at + 2));
    expect([(await leaders.next()).value.value, (await election.leader()).value]).toEqual([valueOf(at), valueOf(at)]);
    await (await lock).release();
  }
  await leaders.return();
}

test.skipIf(obstacle !== null)(`clients take turns on a node of 0.1.0${leftOut(obstacle)}`, async () => {
  const cluster = await ProcessCluster.start(1, [], { programs: { 1: [releasedBinary(releasedCommits[0])] } });
  await withLogs(cluster, () => takeTurns([cluster.endpoint(1)], "job")).finally(() => cluster.stop());
});

test.skipIf(obstacle !== null)(
  `old and new clients share a queue on old and new nodes, and a new node serves the locks of an old host${leftOut(obstacle)}`,
  async () => {
    const [etcdPort] = await freePorts(1);
    const cluster = await ProcessCluster.start(2, [], {
      programs: { 2: [releasedBinary(release060)] },
      flagsOf: (id) => (id === 1 ? ["--etcd-port", String(etcdPort)] : []),
    });
    const endpoints = cluster.ids.map((id) => cluster.endpoint(id));

    await withLogs(cluster, async () => {
      for (const id of cluster.ids) {
        await cluster.ok("leader", "transfer", "--to", String(id));
        await takeTurns(endpoints, `on-${id}`);
      }

      using admin = connect({ endpoints });
      await admin.admin.createSpace({ name: "old", voters: [2] });
      const etcd = await EtcdClient.connect(etcdPort, { metadata: { "proa-space": "old" } });
      const lock = () => etcd.invoke("Lock/Lock", { name: bytes("job") });
      const { key } = await lock();
      const second = lock();
      const newest = { sort_target: 2, sort_order: 2, limit: 1 };
      await until(async () => (await range(etcd, "job/", "job0", newest)).count === 2);
      expect(text((await etcd.invoke("Election/Leader", { name: bytes("job") })).kv.key)).toBe(text(key));
      await etcd.invoke("Lock/Unlock", { key });
      const { key: next } = await second;
      expect((await range(etcd, "job/", "job0", newest)).found).toBe(`${text(next)}=`);
      etcd.close();
    }).finally(() => cluster.stop());
  },
);

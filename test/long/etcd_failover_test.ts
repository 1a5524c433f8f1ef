/** The leader is killed under a thousand watches and a hundred contenders for one lock, all over the API of etcd. */
import { expect, test } from "bun:test";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LockRequest,
  LockResponse,
} from "../../src/protocols/etcd/proto/cluster_messages.ts";
import {
  HeaderOnlyResponse,
  PutRequest,
  PutResponse,
  WatchRequest,
  WatchResponse,
} from "../../src/protocols/etcd/proto/kv_messages.ts";
import { bytes, EtcdClient, text } from "../protocols/etcd/etcd_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";

const binary = proaBinary();
const watchesCount = 1000;
const contenders = 100;
const putsCount = 40;

const noWatch = { progress_notify: false, filters: [], prev_kv: false, watch_id: 0, fragment: false };

/** Follows the key `event` as long as its node lives. */
async function follow(client: EtcdClient, seen: string[]): Promise<void> {
  const stream = client.open("etcdserverpb.Watch/Watch", [WatchRequest, WatchResponse]);
  stream.send({ create_request: { ...noWatch, key: bytes("event"), range_end: bytes(""), start_revision: 1 } });
  for (;;) for (const { kv } of (await stream.next()).events) seen.push(text(kv?.value));
}

/** Tries until it is done. What fails without an outcome may have been done: it is the same again. */
async function insist<T>(attempt: (tries: number) => Promise<T>): Promise<T> {
  for (let tries = 0; ; tries++) {
    try {
      return await attempt(tries);
    } catch (error) {
      if (tries === 100) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

/** Runs `body` with three nodes that serve the etcd API. `ports` lists their etcd ports in the order of the node ids. */
async function withEtcdCluster(
  body: (cluster: ProcessCluster, ports: readonly number[]) => Promise<void>,
): Promise<void> {
  const ports = await freePorts(3);
  const programs = Object.fromEntries(ports.map((port, at) => [at + 1, ["env", `PROA_ETCD_PORT=${port}`, binary]]));
  const cluster = await ProcessCluster.start(3, [], { programs });
  await withLogs(cluster, () => body(cluster, ports)).finally(() => cluster.stop());
}

test("when the leader is killed, each watch sees every event once and in order, and no lock has two holders", () =>
  withEtcdCluster(async (cluster, ports) => {
    const leader = await cluster.leader();
    const alive = [1, 2, 3].filter((id) => id !== leader);
    const clients = await Promise.all(alive.map((id) => EtcdClient.connect(ports[id - 1] ?? 0)));
    const clientOf = (number: number): EtcdClient => clients[number % clients.length] as EtcdClient;
    const seen = Array.from({ length: watchesCount }, (): string[] => []);
    for (const [number, events] of seen.entries()) follow(clientOf(number), events).catch(() => undefined); // ends with its client
    let holders = 0;
    let most = 0;
    const held = Array.from({ length: contenders }, (_, number) =>
      insist(async (tries) => {
        const client = clientOf(number + tries);
        const { ID } = await client.call("etcdserverpb.Lease/LeaseGrant", [LeaseGrantRequest, LeaseGrantResponse], {
          TTL: 120,
        });
        const revoke = (): Promise<unknown> =>
          insist(() =>
            client
              .call("etcdserverpb.Lease/LeaseRevoke", [LeaseRevokeRequest, HeaderOnlyResponse], { ID })
              .catch((error: unknown) => {
                if (!String(error).includes("lease not found")) throw error;
              }),
          );
        try {
          await client.call("v3lockpb.Lock/Lock", [LockRequest, LockResponse], { name: bytes("lock"), lease: ID });
        } catch (error) {
          await revoke(); // it may stand in the queue
          throw error;
        }
        most = Math.max(most, ++holders);
        await new Promise((resolve) => setTimeout(resolve, 5));
        holders--;
        await revoke();
      }),
    );
    const values = Array.from({ length: putsCount }, (_, number) => String(number));
    for (const value of values) {
      if (Number(value) === putsCount / 2) await cluster.kill(await cluster.leader());
      const request = { key: bytes("event"), value: bytes(value) };
      await insist((tries) => clientOf(tries).call("etcdserverpb.KV/Put", [PutRequest, PutResponse], request));
    }
    await until("all watches have the last event", () =>
      Promise.resolve(seen.every((events) => events.at(-1) === values.at(-1))),
    );
    await Promise.all(held);
    // A put that is repeated without an outcome may be there twice, and then is so for all.
    const [first = []] = seen;
    expect(first.filter((value, place) => value !== first[place - 1])).toEqual(values);
    expect(new Set(seen.map((events) => events.join())).size).toBe(1);
    expect(most).toBe(1);
    for (const client of clients) client.close();
  }));

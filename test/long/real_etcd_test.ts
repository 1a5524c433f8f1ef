/** Compares this API of etcd with etcd itself, where it is installed: by the tests of the API, and by random requests. */
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import process from "node:process";
import { expect, test } from "bun:test";
import { LeaseGrantRequest, LeaseGrantResponse } from "../../src/protocols/etcd/proto/cluster_messages.ts";
import { jsonOfMessage } from "../../src/protocols/etcd/proto/json.ts";
import { EtcdClient, withEtcdNode, withEtcdCluster } from "../protocols/etcd/etcd_cluster.ts";
import { type RandomCall, RandomRequests } from "../protocols/etcd/random_requests.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { randomWatches } from "../protocols/etcd/random_watches.ts";

const version = spawnSync("etcd", ["--version"], { encoding: "utf8" });
const hasEtcd = version.status === 0;
/** The JSON gateway of etcd 3.4 responds differently from later versions. */
const gateway = hasEtcd && version.stdout.includes("Version: 3.4.") ? [] : ["gateway"];
/**
 * All share one etcd. A test of users that fails may leave it with users, and then each after it waits for its limit of time: where all long
 * tests run beside it, those stay out.
 */
const files = [
  "kv",
  "txn",
  "lease",
  "watch",
  ...(process.env["CI"] === "true" ? [] : ["auth", "maintenance", ...gateway]),
];

/** Runs `use` with the client ports of an empty etcd cluster. */
function withRealEtcd(size: number, use: (...ports: number[]) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const ports = await freePorts(2 * size);
    const url = (at: number): string => `http://127.0.0.1:${ports[at]}`;
    const names = Array.from({ length: size }, (_, at) => `n${at}`);
    const cluster = names.map((name, at) => `${name}=${url(size + at)}`).join();
    const nodes = names.map((name, at) =>
      spawn(
        "etcd",
        [
          `--name=${name}`,
          `--data-dir=${directory}/${name}`,
          `--initial-cluster=${cluster}`,
          `--listen-client-urls=${url(at)}`,
          `--advertise-client-urls=${url(at)}`,
          `--listen-peer-urls=${url(size + at)}`,
          `--initial-advertise-peer-urls=${url(size + at)}`,
        ],
        { stdio: "ignore" },
      ),
    );
    try {
      for (const at of names.keys())
        await until("etcd is healthy", () =>
          fetch(`${url(at)}/health`).then(
            ({ ok }) => ok,
            () => false,
          ),
        );
      await use(...ports.slice(0, size));
    } finally {
      for (const node of nodes) node.kill("SIGKILL");
    }
  });
}

test.skipIf(!hasEtcd)(
  "etcd passes the tests of its API",
  () =>
    withRealEtcd(1, async (port) => {
      const env = { REAL_ETCD_PORT: String(port) };
      const paths = files.map((name) => `test/protocols/etcd/${name}_test.ts`);
      const { status, stderr } = await run(process.execPath, ["test", "--timeout", "30000", ...paths], { env });
      expect(stderr).toContain(" 0 fail");
      expect(status).toBe(0);
    }),
  120_000,
);

test.skipIf(!hasEtcd)(
  "random requests get the same responses as from etcd",
  () =>
    withRealEtcd(1, (port) =>
      withEtcdNode(async (ours) => {
        const real = await EtcdClient.connect(port);
        const leases = [11, 12];
        for (const client of [real, ours])
          for (const ID of leases)
            await client.call("etcdserverpb.Lease/LeaseGrant", [LeaseGrantRequest, LeaseGrantResponse], {
              TTL: 900,
              ID,
            });
        const seed = Number(process.env["SEED"] ?? 1);
        const requests = new RandomRequests(seed, leases);
        for (let count = 0; count < (runsAllSetups ? 5000 : 1500); count++) {
          const call = requests.next();
          const [theirs, own] = [await answerTo(real, call), await answerTo(ours, call)];
          // Of several things that are wrong with a request either names the one that it sees first.
          if (theirs !== own && !(theirs.startsWith("error") && own.startsWith("error")))
            throw new Error(`SEED=${seed}: ${call.path} ${textOf(call)}\netcd: ${theirs}\nours: ${own}`);
          requests.revision = Math.max(requests.revision, Number(/"revision":"(\d+)"/.exec(own)?.[1] ?? 0));
        }
        real.close();
      }),
    ),
  120_000,
);

test.skipIf(!hasEtcd)(
  "random watches on three nodes with users behave as with etcd",
  async () => {
    // Debian's etcd 3.4 loses the deletes of the compacted revision.
    const startsAtCompacted = !String(spawnSync("etcd", ["--version"]).stdout).includes("Version: 3.4");
    const plan = {
      seed: Number(process.env["SEED"] ?? 1),
      rounds: Number(process.env["ROUNDS"] ?? 60),
      startsAtCompacted,
    };
    let ours: readonly string[] = [];
    let theirs: readonly string[] = [];
    const runOnEtcd = (): Promise<void> =>
      withRealEtcd(3, async (...ports) => {
        const real = await Promise.all(ports.map((port) => EtcdClient.connect(port)));
        theirs = await randomWatches(real, plan);
        for (const client of real) client.close();
      });
    await runOnEtcd();
    await withEtcdCluster(async (_, { clients }) => void (ours = await randomWatches(clients, plan)));
    // On a busy machine, etcd sometimes omits prev_kv from the first event of a watch. Only etcd gets a second run.
    if (ours.join() !== theirs.join()) await runOnEtcd();
    expect(ours).toEqual(theirs);
    for (const kind of ["DELETE", "prev_kv", "compacted", "PermissionDenied", "progress"])
      expect(ours.join()).toContain(kind);
  },
  120_000,
);

function textOf({ types, request }: RandomCall): string {
  return JSON.stringify(jsonOfMessage(types[0], request));
}

/** The answer as a text, without what differs between clusters. */
async function answerTo(client: EtcdClient, { path, types, request }: RandomCall): Promise<string> {
  try {
    const answer = await client.call(path, types, request);
    const text = JSON.stringify(jsonOfMessage(types[1], answer));
    return text.replaceAll(/"(cluster_id|member_id|raft_term)":"-?\d+",?/g, "").replaceAll(",}", "}");
  } catch (error) {
    return `error ${String(error)}`;
  }
}

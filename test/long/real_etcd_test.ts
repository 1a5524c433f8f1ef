/** Compares this API of etcd with etcd itself, where it is installed: by the tests of the API, and by random requests. */
import { spawn, spawnSync } from "node:child_process";
import process from "node:process";
import { expect, test } from "bun:test";
import { LeaseGrantRequest, LeaseGrantResponse } from "../../src/protocols/etcd/proto/cluster_messages.ts";
import { jsonOfMessage } from "../../src/protocols/etcd/proto/json.ts";
import { EtcdClient, withEtcd } from "../etcd/etcd_cluster.ts";
import { type RandomCall, RandomRequests } from "../etcd/random_requests.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const hasEtcd = spawnSync("etcd", ["--version"]).status === 0;
/**
 * All share one etcd. A test of users that fails may leave it with users, and then each after it waits for its limit of time: where all long
 * tests run beside it, those stay out.
 */
const files = [
  "kv",
  "txn",
  "lease",
  "watch",
  ...(process.env["CI"] === "true" ? [] : ["auth", "maintenance", "gateway"]),
];

/** Runs `use` while an empty etcd serves at `port`. */
function withRealEtcd(use: (port: number) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const [port = 0, peerPort = 0] = await freePorts(2);
    const [clients, peers] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peerPort}`];
    const args = [
      ...["--data-dir", directory, "--listen-client-urls", clients, "--advertise-client-urls", clients],
      ...["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", `default=${peers}`],
    ];
    const etcd = spawn("etcd", args, { stdio: "ignore" });
    try {
      await until("etcd answers", () =>
        EtcdClient.connect(port).then(
          (client) => (client.close(), true),
          () => false,
        ),
      );
      await use(port);
    } finally {
      etcd.kill();
    }
  });
}

test.skipIf(!hasEtcd)(
  "etcd passes the tests of its API",
  () =>
    withRealEtcd(async (port) => {
      const env = { ...process.env, REAL_ETCD_PORT: String(port) };
      const paths = files.map((name) => `test/etcd/${name}_test.ts`);
      const { status, stderr } = await run(process.execPath, ["test", "--timeout", "30000", ...paths], { env });
      expect(stderr).toContain(" 0 fail");
      expect(status).toBe(0);
    }),
  120_000,
);

test.skipIf(!hasEtcd)(
  "random requests are answered as by etcd",
  () =>
    withRealEtcd((port) =>
      withEtcd(1, async (ours) => {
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
        for (let count = 0; count < 5000; count++) {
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

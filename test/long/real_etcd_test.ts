/**
 * Compares this API of etcd with etcd itself, where it is installed: by the tests of the API, and by random requests.
 * Besides those in docs/reference/etcd.md, these differences from etcd 3.7.1 are deliberate or harmless:
 *
 * - A transaction with several faults reports a missing key first, then an unreadable revision, then a missing lease.
 * - Nested transactions have at most 64 times `--etcd-max-txn-ops` operations, and a request has a limited number of fields.
 * - A lease ID outside 1 to 2^52 - 1 is stored under a hash, which `<` and `>` compare.
 * - A client can activate only the alarm NOSPACE, because CORRUPT takes a node out of service.
 * - A hash needs read permission on all keys, and not root. A permission on the empty key or an empty range is accepted.
 * - A range with `keys_only` includes leases.
 * - The JSON gateway adds the field `error`, reads the body `null` as an empty request, and rejects a malformed stream.
 * - A missing or revoked client certificate gets an error, and not a failed handshake.
 * - A follower that loses its leader acknowledges a write that the leader has confirmed, although it has not applied it.
 */
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { readFileSync } from "node:fs";
import type { GrpcError } from "../../cli/import/grpc_client.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import process from "node:process";
import { expect, test } from "bun:test";
import { LeaseGrantRequest, LeaseGrantResponse } from "../../src/protocols/etcd/proto/cluster_messages.ts";
import { jsonOfMessage } from "../../src/protocols/etcd/proto/json.ts";
import { EtcdClient, withEtcdNode, withEtcdCluster } from "../protocols/etcd/etcd_cluster.ts";
import { type RandomCall, RandomRequests } from "../protocols/etcd/random_requests.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { randomWatches } from "../protocols/etcd/random_watches.ts";

const version = spawnSync("etcd", ["--version"], { encoding: "utf8" });
const hasEtcd = version.status === 0;
/** Debian's etcd 3.4 loses the deletes of the compacted revision. */
const isOld = hasEtcd && version.stdout.includes("Version: 3.4.");
/** The version that docs/reference/etcd.md compares with. Only its JSON gateway matches ours, and it has two differences of its own. */
const isNewest = hasEtcd && version.stdout.includes("Version: 3.7.1");
const files = ["kv", "txn", "lease", "watch", "auth", "maintenance", "web_socket", ...(isNewest ? ["gateway"] : [])];
const faultOfState = /^error .*(key not found|compacted|future revision)$/;
const repeat = `repeat with: FUZZ_SEED=${firstSeed} npm test -- test/long/real_etcd_test.ts`;

/** Runs `use` with the client ports of an empty etcd cluster. */
function withRealEtcd(size: number, use: (...ports: number[]) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const ports = await freePorts(2 * size);
    const url = (at: number): string => `http://127.0.0.1:${ports[at]}`;
    const names = Array.from({ length: size }, (_, at) => `n${at}`);
    const cluster = names.map((name, at) => `${name}=${url(size + at)}`).join();
    const nodes = names.map((name, at) => {
      const member = [`--name=${name}`, `--data-dir=${directory}/${name}`, `--initial-cluster=${cluster}`];
      const client = [`--listen-client-urls=${url(at)}`, `--advertise-client-urls=${url(at)}`];
      const peer = [`--listen-peer-urls=${url(size + at)}`, `--initial-advertise-peer-urls=${url(size + at)}`];
      return spawn("etcd", [...member, ...client, ...peer, "--bcrypt-cost=4", "--unsafe-no-fsync"], {
        stdio: "ignore",
      });
    });
    try {
      for (const at of names.keys())
        await until("etcd is healthy", async () => (await fetch(`${url(at)}/health`).catch(() => null))?.ok === true);
      await use(...ports.slice(0, size));
    } finally {
      for (const node of nodes) node.kill("SIGKILL");
    }
  });
}

test.skipIf(!hasEtcd)("etcd passes the tests of its API, with the same error codes and messages", () =>
  withRealEtcd(1, async (port) => {
    const paths = files.map((name) => `./test/protocols/etcd/${name}_test.ts`);
    const source = paths.map((path) => readFileSync(path, "utf8")).join("");
    const titles = [...source.matchAll(/"(.+)",\s+\(\) =>\s+onEtcd\(/g)].map(([, title = ""]) => RegExp.escape(title));
    // Since 3.5, etcd rejects a permission on the empty key.
    const compared = titles.filter((title) => isOld || !title.includes(RegExp.escape(" the empty key")));
    const count = source.split("onEtcd(").length - 1 - (titles.length - compared.length);
    const errorsOn = async (REAL_ETCD_PORT: string): Promise<readonly string[]> => {
      const args = ["test", "--bail", "--timeout=60000", "-t", compared.join("|"), ...paths];
      const { stdout, stderr } = await run(process.execPath, args, {
        env: { REAL_ETCD_PORT, PRINT_ETCD_ERRORS: "1" },
      });
      expect(stderr).toContain(` ${count} pass`);
      return stdout.split("\n");
    };
    const [ours, theirs] = await Promise.all([errorsOn("0"), errorsOn(String(port))]);
    expect(ours).toEqual(theirs);
    expect(ours).toContain("etcdserverpb.KV/Put 7 etcdserver: permission denied");
  }),
);

test.skipIf(!hasEtcd)("random requests get the same responses as from etcd", () =>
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
      const requests = new RandomRequests(firstSeed, leases);
      for (let count = 0; count < (runsAllSetups ? 5000 : 1000); count++) {
        const call = requests.next();
        const [theirs, own] = await Promise.all([answerTo(real, call), answerTo(ours, call)]);
        if (isNewest && call.path.endsWith("Txn") && [theirs, own].every((text) => faultOfState.test(text))) continue;
        expect(own, `${call.path} ${textOf(call)}; ${repeat}`).toBe(theirs);
        requests.revision = Math.max(requests.revision, Number(/"revision":"(\d+)"/.exec(own)?.[1] ?? 0));
      }
      real.close();
    }),
  ),
);

test.skipIf(!hasEtcd)("random watches on three nodes with users behave as with etcd", async () => {
  const rounds = Number(process.env["ROUNDS"] ?? (runsAllSetups ? 200 : 25));
  const plan = { seed: firstSeed, rounds, startsAtCompacted: !isOld };
  let ours: readonly string[] = [];
  await withEtcdCluster(async (_, { clients }) => void (ours = await randomWatches(clients, plan)));
  await withRealEtcd(3, async (...ports) => {
    const real = await Promise.all(ports.map((port) => EtcdClient.connect(port)));
    expect(ours, repeat).toEqual(await randomWatches(real, { ...plan, isEtcd: true }));
    for (const client of real) client.close();
  });
  for (const kind of ["DELETE", "prev_kv", "compacted", "PermissionDenied", "progress"])
    expect(ours.join()).toContain(kind);
});

function textOf({ types, request }: RandomCall): string {
  return JSON.stringify(jsonOfMessage(types[0], request));
}

/** The answer as a text, without what differs between clusters. */
async function answerTo(client: EtcdClient, { path, types, request }: RandomCall): Promise<string> {
  try {
    const answer = await client.call(path, types, request);
    if (isNewest) clearLeasesOfKeysOnly(request, answer);
    const text = JSON.stringify(jsonOfMessage(types[1], answer));
    return text.replaceAll(/"(cluster_id|member_id|raft_term)":"-?\d+",?/g, "").replaceAll(",}", "}");
  } catch (error) {
    return `error ${(error as GrpcError).code} ${String(error)}`;
  }
}

function clearLeasesOfKeysOnly(request, response): void {
  if (request.keys_only) for (const item of response.kvs) item.lease = 0;
  for (const [at, { response_range, response_txn }] of (response.responses ?? []).entries()) {
    const { request_range, request_txn } = request[response.succeeded ? "success" : "failure"][at];
    if (request_range ?? request_txn)
      clearLeasesOfKeysOnly(request_range ?? request_txn, response_range ?? response_txn);
  }
}

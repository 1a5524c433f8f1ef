/** Runs every behaviour in every given setup, and checks the audit logs and the metrics after each. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ensureSecret } from "../../src/demo/fault_files.ts";
import { EmbeddedCluster } from "../cluster/embedded_cluster.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { until } from "../helpers/until.ts";
import { type Behaviour, behaviours, type Scene } from "./behaviours.ts";
import type { Client, Target } from "./client.ts";
import { asRoot, enforceUsers, populate, rootHeaders, tokenOf } from "./administration.ts";
import { etcdClient } from "./etcd_client.ts";
import type { Setup } from "./matrix.ts";
import { restClient } from "./rest_client.ts";
import { rpcClient } from "./rpc_client.ts";

/** A watch that its client cancels ends with code 1. */
const etcdCounter = { counter: /^proa_etcd_requests_total/, success: /code="[01]"/ };

const protocols: Record<
  Setup["protocol"],
  { connect: (target: Target) => Client | Promise<Client>; counter: RegExp; success: RegExp }
> = {
  REST: {
    connect: restClient,
    counter: /^proa_http_requests_total.*\/(kv|txn|leases|watch|roles)/,
    success: /code="200"/,
  },
  "/rpc": { connect: rpcClient, counter: /^proa_rpc_requests_total/, success: /outcome="ok"/ },
  "etcd gRPC": { connect: (target) => etcdClient(target, "gRPC"), ...etcdCounter },
  "etcd JSON": { connect: (target) => etcdClient(target, "JSON"), ...etcdCounter },
};

type AuditLine = Readonly<Record<string, unknown>>;
type Site = Awaited<ReturnType<typeof startSite>>;

let scenes = 0;

/** Declares one test for each transport. Its setups share a cluster. */
export function conformanceSuite(setups: readonly Setup[]): void {
  for (const transport of ["plain", "TLS"] as const) {
    const selected = setups.filter((setup) => setup.transport === transport);
    test(`all protocols conform in ${selected.length} ${transport} setups`, async () => {
      const site = await startSite(transport === "TLS" ? await TestAuthority.make() : null);
      await withLogs(site.cluster, async (cluster) => {
        await populate(cluster, [1, 2]);
        for (const setup of selected) await runSetup(site, setup);
        await expectFaultsToNeedRoot(cluster);
        expect(cluster.ids.filter((id) => !cluster.isRunning(id))).toEqual([]); // an internal error ends a node
      }).finally(() => site.cluster.stop());
    });
  }
}

/** Three nodes with audit logs and etcd ports. In CI, only the first node with TLS is a process. */
async function startSite(authority: TestAuthority | null) {
  const etcdPorts = await freePorts(3);
  const material = await authority?.issue("node", localNode);
  const files = material === undefined ? [] : (["ca", "cert", "key"] as const);
  const flags = ["--audit-writes", "--election-timeout", "3s", "--heartbeat", "300ms"];
  const cluster = await (runsAllSetups ? ProcessCluster : EmbeddedCluster).start(3, flags, {
    ca: material?.ca,
    allowsFaults: true,
    programs: authority === null ? {} : { 1: [proaBinary()] },
    fill(directory) {
      for (const name of files) writeFileSync(join(directory, name), material[name], { mode: 0o600 });
    },
    flagsOf: (id, directory) => [
      ...["--etcd-port", String(etcdPorts[id - 1]), "--audit-log", join(directory, `audit${id}`)],
      ...files.flatMap((name) => [`--${name}`, join(directory, name)]),
      ...(material === undefined ? [] : ["--client-certs", "optional"]),
    ],
  });
  return { cluster, authority, etcdPorts };
}

/** Nodes in virtual time lack this route, so test/long/node_states_test.ts cannot check it. */
async function expectFaultsToNeedRoot(cluster: ProcessCluster): Promise<void> {
  await enforceUsers(cluster, true);
  const headers = { "x-proa-secret": ensureSecret(cluster.directory), authorization: `Basic ${btoa("ada:ada")}` };
  for (const method of ["GET", "POST"]) {
    const send = (own = {}) => cluster.fetch(1, "/v1/faults", { method, headers: { ...headers, ...own } });
    expect([(await send()).status, (await send(rootHeaders)).status]).toEqual([403, 200]);
  }
}

/** The id of a node with the wanted role in the space. */
async function nodeFor(cluster: ProcessCluster, { space, entry }: Setup): Promise<number> {
  const leader = await until(async () => (await (await asRoot(cluster, `GET /v1/spaces/${space}`)).json()).leader);
  return { leader, follower: leader === 1 ? 2 : 1, "node without the space": 3 }[entry];
}

async function runSetup({ cluster, authority, etcdPorts }: Site, setup: Setup): Promise<void> {
  await enforceUsers(cluster, setup.identity !== "no users");
  const id = await nodeFor(cluster, setup);
  const connect = async (name: string, identity = setup.identity) =>
    protocols[setup.protocol].connect({
      ...{ port: cluster.portsOf(id).service, etcdPort: etcdPorts[id - 1], space: setup.space },
      tls: authority && { ca: authority.pair.cert },
      ...(identity === "password" && { login: { name, password: name } }),
      ...(identity === "certificate" && { tls: await authority.issue("client", { commonName: name, hosts: [] }) }),
      ...(identity === "token" && { token: await tokenOf(cluster, name) }),
    });
  const clients = { ada: await connect("ada"), root: await connect("root"), anonymous: await connect("", "no users") };
  const entry = { cluster, id, setup };
  try {
    let counts = await countRequests(entry);
    for (const behaviour of behaviours.filter(({ only }) => only?.(setup) ?? true)) {
      const scene = { ...clients, key: `app/${++scenes}-`, secret: `secret-${scenes}` };
      counts = await check(entry, behaviour, scene, counts).catch((cause: unknown) => {
        throw new Error(`${Object.values(setup).join(", ")}: ${behaviour.title}: ${String(cause)}`, { cause });
      });
    }
  } finally {
    for (const client of Object.values(clients)) client.close();
  }
}

interface Entry {
  readonly cluster: ProcessCluster;
  /** The node that the clients call. */
  readonly id: number;
  readonly setup: Setup;
}

type Counts = Readonly<Record<"total" | "failed", number>>;

/** Takes the request counts before the behaviour, and returns those after it. */
async function check(entry: Entry, { run, audit, requests }: Behaviour, scene: Scene, before: Counts): Promise<Counts> {
  const { cluster, id, setup } = entry;
  const hasUsers = setup.identity !== "no users";
  const offsets = cluster.ids.map((one) => auditOf(cluster, one, Infinity).end);
  const linesAt = (one: number) => auditOf(cluster, one, offsets[one - 1] ?? 0).lines;
  await run(scene);

  let after = before;
  await until(
    "the requests are counted",
    async () => (after = await countRequests(entry)).total >= before.total + requests.total,
  );
  expect({ total: after.total - before.total, failed: after.failed - before.failed }).toMatchObject(requests);

  await until("the audit lines are written", async () => linesAt(id).length >= audit.length);
  const expected = audit.map((line) => (hasUsers ? line : line.replace(/^\w+/, "null")));
  expect(linesAt(id).map(summaryOf).sort()).toEqual(expected.sort());
  for (const line of linesAt(id))
    expect(line).toMatchObject({ from: "127.0.0.1", ...(line["event"] === "write" && { space: setup.space }) });
  // Without users a node cannot prove that it forwards, so the leader records the request too.
  if (hasUsers) expect(cluster.ids.filter((one) => one !== id).flatMap(linesAt)).toEqual([]);
  return after;
}

/** The lines about requests of known clients, from a byte offset on. Also returns the offset after them. */
function auditOf({ directory }: ProcessCluster, id: number, from: number): { lines: AuditLine[]; end: number } {
  const file = readFileSync(join(directory, `audit${id}`));
  const end = file.lastIndexOf("\n") + 1;
  const lines = (file.toString("utf8", from, end).match(/.+/g) ?? []).map((line) => JSON.parse(line));
  return { lines: lines.filter((line) => "user" in line && line.event !== "level"), end };
}

function summaryOf({ user, event, outcome = "" }: AuditLine): string {
  return [user, event, outcome].map(String).join(" ").trim();
}

async function countRequests({ cluster, id, setup }: Entry): Promise<Counts> {
  const { counter, success } = protocols[setup.protocol];
  const samples = (await (await asRoot(cluster, "GET /metrics", undefined, id)).text())
    .split("\n")
    .filter((line) => counter.test(line));
  const sum = (lines: string[]): number => lines.reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  return { total: sum(samples), failed: sum(samples.filter((line) => !success.test(line))) };
}

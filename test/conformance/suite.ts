/** Runs every behaviour in every given setup, and checks the audit logs and the metrics after each. */
import { expect, test } from "bun:test";
import { internalErrorCounts } from "../../src/net/http/failure_boundary.ts";
import { until } from "../helpers/until.ts";
import { type Behaviour, behaviours, type Scene } from "./behaviours.ts";
import type { Client, Target } from "./client.ts";
import { type AuditLine, ConformanceCluster, nodeIds } from "./cluster.ts";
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

let scenes = 0;

/** Declares one test for each transport. Its setups share a cluster. */
export function conformanceSuite(setups: readonly Setup[]): void {
  for (const transport of ["plain", "TLS"] as const) {
    const selected = setups.filter((setup) => setup.transport === transport);
    test(`all protocols conform in ${selected.length} ${transport} setups`, async () => {
      const errorsBefore = { ...internalErrorCounts };
      const cluster = await ConformanceCluster.start(transport);
      try {
        for (const setup of selected) await runSetup(cluster, setup);
        expect(internalErrorCounts).toEqual(errorsBefore);
      } finally {
        await cluster.stop();
      }
    }, 480_000);
  }
}

async function runSetup(cluster: ConformanceCluster, setup: Setup): Promise<void> {
  await cluster.enforceUsers(setup.identity !== "no users");
  const id = await cluster.nodeFor(setup);
  const connect = async (name: string, identity = setup.identity) =>
    protocols[setup.protocol].connect(await cluster.target(id, setup.space, identity, name));
  const clients = { ada: await connect("ada"), root: await connect("root"), anonymous: await connect("", "no users") };
  try {
    for (const behaviour of behaviours.filter(({ only }) => only?.(setup) ?? true)) {
      const scene = { ...clients, key: `app/${++scenes}-`, secret: `secret-${scenes}` };
      await check({ cluster, id, setup }, behaviour, scene).catch((cause: unknown) => {
        throw new Error(`${Object.values(setup).join(", ")}: ${behaviour.title}: ${String(cause)}`, { cause });
      });
    }
  } finally {
    for (const client of Object.values(clients)) client.close();
  }
}

interface Entry {
  readonly cluster: ConformanceCluster;
  /** The node that the clients call. */
  readonly id: number;
  readonly setup: Setup;
}

async function check(entry: Entry, { run, audit, requests }: Behaviour, scene: Scene): Promise<void> {
  const { cluster, id, setup } = entry;
  const hasUsers = setup.identity !== "no users";
  const before = await countRequests(entry);
  const offsets = nodeIds.map((one) => cluster.audit(one, Infinity).end);
  const linesAt = (one: number) => cluster.audit(one, offsets[one - 1] ?? 0).lines;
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
  if (hasUsers) expect(nodeIds.filter((one) => one !== id).flatMap(linesAt)).toEqual([]);
}

function summaryOf({ user, event, outcome = "" }: AuditLine): string {
  return [user, event, outcome].map(String).join(" ").trim();
}

async function countRequests({ cluster, id, setup }: Entry): Promise<{ total: number; failed: number }> {
  const { counter, success } = protocols[setup.protocol];
  const samples = (await (await cluster.asRoot(id, "GET /metrics")).text())
    .split("\n")
    .filter((line) => counter.test(line));
  const sum = (lines: string[]): number => lines.reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  return { total: sum(samples), failed: sum(samples.filter((line) => !success.test(line))) };
}

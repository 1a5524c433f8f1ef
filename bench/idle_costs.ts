/**
 * Measures what each kind of idle connection, stream and watch costs a new node, beside what the node counts for it. The cost is
 * the growth of the anonymous memory after a first fifth of the items, which compiles the code. Linux only.
 *
 *     bun bench/idle_costs.ts [--proa dist/proa] [--secure] [--limit 8GiB] [KIND...]
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts } from "../test/helpers/free_port.ts";
import { IdleClient, idleKinds, openMany } from "../test/helpers/idle_clients.ts";
import { bytesOf, host, withLink } from "./bulk_load/link.ts";
import { isolatedEnvironment } from "./bulk_load/node_process.ts";
import { retry } from "./bulk_load/retry.ts";

/** Longer than the interval at which an HTTP watch sends a comment. */
const settleMs = 4000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    proa: { type: "string", default: "dist/proa" },
    secure: { type: "boolean", default: false },
    limit: { type: "string", default: "8GiB" },
  },
});

console.log("| Kind | Open | Measured bytes | Counted bytes | Anonymous MiB | Refusal |\n|---|---|---|---|---|---|");
for (const kind of positionals.length > 0 ? positionals : Object.keys(idleKinds))
  console.log(`| ${[kind, ...(await measure(kind))].join(" | ")} |`);

async function measure(kind: string): Promise<readonly (string | number)[]> {
  const prepare = idleKinds[kind];
  if (prepare === undefined) throw new Error(`The kinds are ${Object.keys(idleKinds).join(", ")}`);
  await using node = await startNode();
  using client = new IdleClient(node.ports, node.identity);
  const openOne = await prepare(client);
  const fifth = /connections|http|gateway/.test(kind) ? 2000 : kind.endsWith("watches") ? 16_000 : 4000;
  const first = await openMany(openOne, fifth);
  const before = await node.sample();
  const { count, refusal } = await openMany(openOne, 4 * fifth);
  const after = await node.sample();
  const each = (["measured", "counted"] as const).map((name) =>
    refusal === null ? Math.round((after[name] - before[name]) / count) : "",
  );
  return [first.count + count, ...each, Math.round(after.measured / 2 ** 20), refusal?.message ?? ""];
}

async function startNode() {
  const home = mkdtempSync(join(tmpdir(), "proa-idle-costs-"));
  const [peer = 0, service = 0, etcd = 0] = await freePorts(3);
  const addresses = `${host}:${peer},${host}:${service}`;
  const entry = values.secure ? ["--init", `--advertise=${addresses}`] : ["--id=1", `--servers=1,${addresses}`];
  const args = ["node", "start", `--data=${home}/data`, `--etcd-port=${etcd}`, `--memory-limit=${values.limit}`];
  const child = spawn(values.proa, [...args, ...entry], { stdio: "ignore", env: isolatedEnvironment(home) });
  const exited = once(child, "exit");
  const pki = `${home}/data/pki`;
  const identity = values.secure ? { ca: `${pki}/ca.crt`, cert: `${pki}/root.crt`, key: `${pki}/root.key` } : null;
  const options = { ports: { service, etcd }, identity, space: "default", timeoutMs: 30_000 };
  const request = (method: string, path: string): Promise<Buffer> =>
    withLink(options, async (link) => bytesOf(await link.request(method, path)));
  await retry("start the node", () => request("PUT", "/v1/kv/ready"));
  return {
    ...options,
    async sample() {
      await sleep(settleMs);
      await request("PUT", "/v1/kv/ready"); // fails during an alarm
      const measured = 1024 * Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, "utf8"))?.[1]);
      const counted = Number(/^proa_open_memory_bytes (\d+)/m.exec(String(await request("GET", "/metrics")))?.[1]);
      return { measured, counted };
    },
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await exited;
      rmSync(home, { recursive: true });
    },
  };
}

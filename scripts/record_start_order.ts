/**
 * Records the functions that a `get`, a `lock` and a node run, in `scripts/start_order`. The compiler places those functions
 * side by side, so that a process maps fewer pages of the executable. An outdated order is safe, and only gains less. Linux only.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { compile } from "./build.ts";
import { freePorts } from "../src/demo/ports.ts";

const home = mkdtempSync(join(tmpdir(), "proa-order-"));
const program = join(home, "proa");

try {
  compile({ mode: "aot", target: null, outfile: program, flags: ["--aot-record-order"] });
  await record();
} finally {
  rmSync(home, { recursive: true });
}

/** The commands use the saved context and TLS, which includes the code of a plain connection. */
async function record(): Promise<void> {
  const [peer, service, etcd] = await freePorts("127.0.0.1", 3);
  const line = `node start --init --advertise 127.0.0.1:${peer},127.0.0.1:${service} --etcd-port ${etcd}`;
  const node = spawn(program, line.split(" "), { env: environmentOf("node"), stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(node, "exit");
  try {
    for await (const logged of createInterface(node.stderr)) if (logged.includes("administrator context saved")) break;
    run("put key value");
    run("get key", "get");
    run("lock name -- true", "lock");
    run("bench --op mixed --duration 2s");
  } finally {
    node.kill();
    await exited;
  }
}

function run(line: string, order?: string): void {
  execFileSync(program, line.split(" "), { env: environmentOf(order), stdio: "pipe" });
}

function environmentOf(order: string | undefined): NodeJS.ProcessEnv {
  const output = order && join(import.meta.dirname, "start_order", `${order}.order`);
  return { PATH: process.env["PATH"], HOME: home, BUN_AOT_ORDER_OUT: output };
}

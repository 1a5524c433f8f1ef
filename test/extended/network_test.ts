/** Real nodes on a network that the kernel breaks: network namespaces, iptables and tc. Needs root on Linux. */
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";
import { run } from "../helpers/run.ts";
import { runFile } from "../helpers/runtime.ts";
import { obstacle } from "../e2e/namespaces.ts";
import { journeyOf } from "../e2e/network_scenarios.ts";

const reason = obstacle();
const suffix = reason === null ? "" : ` (left out: ${reason})`;
const [program, ...before] = runFile;
const child = fileURLToPath(new URL("../e2e/network_child.ts", import.meta.url));

for (const [kind, other, names] of [
  ["udp", "TCP", ["three", "five", "recorded"]],
  ["tcp", "UDP", ["three", "recorded"]],
] as const) {
  for (const name of names) {
    const { nodes, scenarios } = journeyOf(name, kind, false);
    test.skipIf(reason !== null)(
      `${nodes} nodes over ${kind}, with no ${other}: ${scenarios.map((scenario) => scenario.name).join("; ")}${suffix}`,
      async () => {
        const { status, stdout, stderr } = await run(program, [...before, child, kind, name]);
        const went = stdout.trim().split("\n");
        expect([went, status === 0 ? "" : stderr]).toEqual([scenarios.map((scenario) => `ok: ${scenario.name}`), ""]);
      },
    );
  }
}

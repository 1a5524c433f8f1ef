/** Nodes that were started with different server lists log the mismatch once, on each transport. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";

const binary = proaBinary();

for (const transport of ["tcp", "udp"]) {
  test(`over ${transport}, a node of another cluster is logged with both server lists and a fix`, async () => {
    const directory = mkdtempSync(join(tmpdir(), "proa other "));
    const places = await Promise.all(
      [1, 2, 3].map(async (id) => `${id},127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`),
    );
    const lists = { 1: places.slice(0, 2).join(";"), 2: places.join(";") };
    const nodes = ([1, 2] as const).map((id) => {
      const args = ["node", "start", "--id", `${id}`, "--servers", lists[id], "--transport", transport];
      const child = spawn(binary, [...args, "--data", join(directory, `${id}`)], {
        stdio: ["ignore", "ignore", "pipe"],
      });
      const node = { child, log: "" };
      child.stderr.setEncoding("utf8").on("data", (text: string) => (node.log += text));
      return node;
    });
    try {
      const told = (log: string): readonly string[] =>
        log.split("\n").filter((line) => line.includes("another cluster"));
      await until("both are told", () => Promise.resolve(nodes.every(({ log }) => told(log).length > 0)));
      const [first, second] = nodes.map(({ log }) => told(log)[0] ?? "");
      expect(first).toContain(
        `node 2 belongs to another cluster its_servers=${lists[2]} our_servers=${lists[1]} change=`,
      );
      expect(second).toContain(
        `node 1 belongs to another cluster its_servers=${lists[1]} our_servers=${lists[2]} change=`,
      );
      expect(first).toContain("give all nodes the same --servers");
    } finally {
      for (const { child } of nodes) child.kill("SIGKILL");
      rmSync(directory, { recursive: true, force: true });
    }
  });
}

/** Types the tutorial into one shell for each host, and compares the output with the page. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Host } from "../e2e/host.ts";
import { until } from "../helpers/until.ts";
import { consoleBlocks, stepsOf } from "./console_blocks.ts";
import { hostsTest } from "./host_network.ts";
import { withReader } from "./reader.ts";

const root = join(import.meta.dirname, "../..");
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const tutorial = read("docs/start/tutorial.md");

test("the listings of the tutorial match the example files", () => {
  for (const name of ["server.ts", "shipper.ts", "report.sh"])
    expect(tutorial).toContain(read(`examples/shop/${name}`));
});

hostsTest(
  "the tutorial runs a shop on the demo and on three secure hosts",
  ["script"],
  ["laptop", "host-a", "host-b", "host-c"],
  (host) => follow(tutorial, host),
);

hostsTest("three secure nodes can be rehearsed on one machine", ["script"], ["laptop"], (host) => {
  const sections = read("docs/start/cluster.md").split(/^## /m);
  return follow(sections.find((text) => text.startsWith("Rehearse on one machine")) ?? "", host);
});

function follow(page: string, hostOf: (name: string) => Host): Promise<void> {
  const steps = stepsOf(consoleBlocks(page));
  expect(steps.length).toBeGreaterThan(5);
  return withReader(hostOf, async (reader) => {
    for (const step of steps) {
      const { host, line, shown } = step;
      // The server learns of a change a moment after the command that made it has returned.
      if (/^curl (?!.*POST)/.test(line))
        await until(line, async () => (await reader.type(line, host)).output === shown);
      const output = await reader.follow(step);
      if (line.includes("--once-per")) expect(output).toBe(shown);
    }
  });
}

/** Types the tutorial into one shell for each host, and compares the output with the page. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { quoteWord } from "../../src/lib/shell_quote.ts";
import type { Host } from "../e2e/host.ts";
import { spawn } from "../helpers/child_process.ts";
import { until } from "../helpers/until.ts";
import { consoleBlocks, sshPipeOf, stepsOf } from "./console_blocks.ts";
import { hostsTest } from "./host_network.ts";

interface Result {
  readonly status: number;
  readonly output: string;
}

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

async function follow(page: string, hostOf: (name: string) => Host): Promise<void> {
  const steps = stepsOf(consoleBlocks(page));
  expect(steps.length).toBeGreaterThan(5);
  const shells = new Map<string, Shell>();
  let token = "";
  const shellOf = (name: string): Shell => shells.get(name) ?? shells.set(name, new Shell(hostOf(name))).get(name);
  const typeOn = async (name: string, line: string): Promise<Result> => {
    const ssh = sshPipeOf(line);
    if (ssh === null) return shellOf(name).type(name === "laptop" ? line : line.replace("$TOKEN", token));
    const { output } = await shellOf(ssh.host).type(`${ssh.remote} 2>/dev/null`);
    return shellOf(name).type(`printf %s ${quoteWord(output)} | ${ssh.local}`);
  };
  try {
    for (const { host: name = "laptop", line, shown } of steps) {
      // The server learns of a change a moment after the command that made it has returned.
      if (/^curl (?!.*POST)/.test(line)) await until(line, async () => (await typeOn(name, line)).output === shown);
      const { status, output } = await typeOn(name, line);
      expect([line, status === 0, output]).toEqual([line, !shown.startsWith("proa: error"), expect.any(String)]);
      expect(withoutTimes(output)).toContain(withoutTimes(shown));
      if (line.includes("--once-per")) expect(output).toBe(shown);
      token = /PROA_JOIN_TOKEN=(\S+)/.exec(output)?.[1] ?? token;
    }
  } finally {
    await Promise.all([...shells.values()].map((shell) => shell.end()));
  }
}

function withoutTimes(text: string): string {
  return text.replaceAll(/\d{4}-\d\d-\d\dT[\d:]+Z/g, "TIME");
}

/** A shell in the root of the clone. It is the first process of its namespace, so that its end kills its nodes and jobs. */
class Shell {
  private readonly process;
  private readonly lines;

  constructor({ enter, options }: Host) {
    const shell = ["unshare", "--pid", "--fork", "--mount-proc", "bash"];
    this.process = spawn("env", [...enter, ...shell], { ...options, stdio: ["pipe", "pipe", "inherit"] });
    this.lines = createInterface(this.process.stdout)[Symbol.asyncIterator]();
    this.process.stdin.write(`exec 2>&1; cd ${quoteWord(root)}\n`);
  }

  /** A command that only runs proa gets a terminal, because the page shows what a terminal shows. */
  async type(line: string): Promise<Result> {
    const needsTerminal = /\bproa (get|kv) /.test(line) && !line.includes("kv export");
    const command = needsTerminal ? `NO_COLOR=1 script -qec ${quoteWord(line)} /dev/null` : line;
    this.process.stdin.write(`{ ${command}\n} </dev/null; echo "exit status $?"\n`);
    for (let output = ""; ;) {
      const { done, value } = await this.lines.next();
      if (done) throw new Error(`the shell has ended at: ${line}\n${output}`);
      const status = /^exit status (\d+)$/.exec(value)?.[1];
      if (status !== undefined) return { status: Number(status), output };
      output += `${value}\n`;
    }
  }

  end(): Promise<unknown> {
    return new Promise((resolve) => {
      this.process.once("exit", resolve);
      this.process.stdin.end();
    });
  }
}

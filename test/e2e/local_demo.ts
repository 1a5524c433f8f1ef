/** `proa demo` with a home of its own, for end-to-end tests: nothing of the user's is touched, and nothing is left. */
import { type ChildProcessByStdio, spawn } from "../helpers/child_process.ts";
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";
import { proaBinary } from "../helpers/binary.ts";
import { type Finished, run, type RunOptions } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

/** What `demo status --json` says. */
export interface DemoStatus {
  readonly mode: string;
  readonly directory: string;
  readonly leader: number | null;
  readonly faults: readonly { readonly from: number; readonly to: number; readonly cut: boolean }[];
  readonly nodes: readonly {
    readonly id: number;
    readonly state: string;
    readonly paused: boolean;
    readonly pid: number | null;
    readonly role: string | null;
    readonly service: string;
    readonly replicate: string;
    readonly data: string;
    readonly log: string;
  }[];
}

/** A demo in the foreground, as a process that a test can signal. */
export interface Foreground {
  readonly pid: number;
  /** Resolves when it has ended. */
  readonly ended: Promise<Finished>;
  readonly output: () => string;
}

type Execute = (args: readonly string[], options: RunOptions) => Promise<Finished>;

export class LocalDemo {
  readonly home = mkdtempSync(join(tmpdir(), "proa-demo-"));
  firstPort = randomDemoPort();

  constructor(private readonly execute: Execute = (args, options) => run(proaBinary(), args, options)) {}

  /** Where the demo of this home lives. */
  get directory(): string {
    return join(this.home, "proa", "demo");
  }

  get environment(): Record<string, string | undefined> {
    return {
      PROA_TIMEOUT: "30s",
      PROA_DEMO_PORT: String(this.firstPort),
      TEST_PROA_REAL_NODE: "ignore",
      XDG_STATE_HOME: this.home,
    };
  }

  /** The object that a command line prints with `--json`. */
  async json(line: string): Promise<Readonly<Record<string, unknown>>> {
    const { stdout, stderr } = await this.proa(`${line} --json`);
    return JSON.parse(stdout === "" ? stderr : stdout) as Readonly<Record<string, unknown>>;
  }

  /** Runs a command line, split at blanks. */
  async proa(line: string): Promise<Finished> {
    const finished = await this.execute(line.split(" "), { env: this.environment });
    return finished;
  }

  async status(): Promise<DemoStatus> {
    const { stdout, stderr } = await this.proa("demo status --json");
    if (stdout === "") throw new Error(stderr);
    return JSON.parse(stdout) as DemoStatus;
  }

  /** The processes of the nodes that run. */
  async pids(): Promise<readonly number[]> {
    return (await this.status()).nodes.flatMap(({ pid }) => pid ?? []);
  }

  foreground(...args: readonly string[]): Foreground {
    const child = spawn(proaBinary(), ["demo", ...args], { stdio: ["ignore", "pipe", "pipe"], env: this.environment });
    let stdout = "";
    let stderr = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => (stdout += text));
    child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
    const { promise, resolve, reject } = Promise.withResolvers<Finished>();
    child.on("error", reject);
    child.on("close", (status) => {
      resolve({ status, stdout, stderr });
    });
    return { pid: child.pid ?? 0, ended: promise, output: () => stdout };
  }
}

/** A command line of proa, typed at an interactive shell on a terminal that util-linux' `script` makes. */
export class Terminal {
  /** Resolves with the exit status. */
  readonly ended: Promise<number | null>;
  output = "";
  private readonly child: ChildProcessByStdio<Writable, Readable, null>;

  constructor(demo: LocalDemo, line: string, term = "dumb") {
    const env = { ...demo.environment, TERM: term, SHELL: "/bin/sh" };
    this.child = spawn("script", ["-qec", "exec sh -i", "/dev/null"], {
      stdio: ["pipe", "pipe", "ignore"],
      env,
    });
    this.child.stdout.setEncoding("utf8").on("data", (text: string) => (this.output += text));
    this.child.stdin.write(`${proaBinary()} ${line}; exit\n`);
    this.ended = new Promise((resolve) => this.child.once("close", resolve));
  }

  /** Types keys, and returns what is printed until all of `awaited` has appeared, in any order. */
  async type(keys: string, ...awaited: readonly string[]): Promise<string> {
    const from = this.output.length;
    this.child.stdin.write(keys);
    for (const text of awaited) await until(text, () => Promise.resolve(this.output.includes(text, from)));
    return this.output.slice(from);
  }
}

/**
 * One of 400 blocks, so that concurrent tests do not take the ports of a node that is down for a restart. The odd
 * thousands hold peer ports and the even thousands service ports, all below those of `freePorts`.
 */
export function randomDemoPort(): number {
  return 7001 + 2000 * randomInt(4) + 10 * randomInt(100);
}

/** Runs `body` with a demo that is stopped and deleted afterwards. */
export async function withDemo(body: (demo: LocalDemo) => Promise<void>, execute?: Execute): Promise<void> {
  const demo = new LocalDemo(execute);
  try {
    await body(demo);
  } finally {
    await demo.proa("demo down --wipe");
    rmSync(demo.home, { recursive: true, force: true });
  }
}

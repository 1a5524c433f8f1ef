/** A download of the release in `PROA_RELEASE` (default: dist/release), verified, unpacked and ready to run. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { gunzipSync } from "node:zlib";
import { randomDemoPort } from "../e2e/local_demo.ts";
import { execFileSync, spawn } from "../helpers/child_process.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import type { Platform, Runner } from "./platforms.ts";

const release = resolve(process.env["PROA_RELEASE"] ?? join(import.meta.dir, "../../dist/release"));
/** An emulator on a busy machine is a hundred times slower than the real CPU. */
const waitMs = 300_000;

export interface RunningNode {
  /** Resolves when the node's log matches, and rejects if the node ends first. */
  logged(pattern: RegExp): Promise<string>;
  readonly ended: Promise<void>;
}

export class Download {
  private readonly env: Readonly<Record<string, string | undefined>>;
  private readonly stops: (() => Promise<void>)[] = [];

  constructor(
    private readonly runner: Runner,
    readonly directory: string,
  ) {
    this.env = {
      HOME: directory,
      PROA_TIMEOUT: `${waitMs}ms`,
      PROA_DEMO_PORT: String(randomDemoPort()),
      ...runner.env,
    };
  }

  /** Runs a command line that is split at blanks, followed by the words of `more`. */
  run(line: string, ...more: readonly string[]): Promise<Finished> {
    const [program, ...before] = this.runner.command;
    return run(program, [...before, ...line.split(" "), ...more], { cwd: this.directory, env: this.env });
  }

  /** Runs a shell script in which `"$@"` stands for proa. */
  shell(script: string): Promise<Finished> {
    return run("sh", ["-c", script, "sh", ...this.runner.command], { cwd: this.directory, env: this.env });
  }

  /** The output of a command that must succeed. */
  async proa(line: string, ...more: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.run(line, ...more);
    if (status !== 0) throw new Error(`proa ${line} exited with ${status}: ${stdout}${stderr}`);
    return stdout.trimEnd();
  }

  /** Runs `proa node start` with these flags, and waits until the node serves. */
  async startNode(flags: string): Promise<RunningNode> {
    const [program, ...before] = this.runner.command;
    const attached = this.runner.lacksInputPipe === true ? [] : ["--exit-with-parent"];
    const args = [...before, "node", "start", ...attached, "--log-level", "debug", ...flags.split(" ")];
    const child = spawn(program, args, { cwd: this.directory, env: this.env, stdio: "pipe" });
    let [log, hasEnded] = ["", false];
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (log += String(text)));
    child.on("error", (error) => (log += String(error)));
    child.stdin.on("error", () => undefined);
    const ended = new Promise<void>((done) => child.once("close", done)).then(() => void (hasEnded = true));
    if (attached.length > 0) this.stops.push(() => (child.stdin.end(), ended));
    const logged = async (pattern: RegExp): Promise<string> => {
      await until("", () => hasEnded || pattern.test(log), waitMs).catch(() => undefined);
      const [line] = pattern.exec(log) ?? [];
      if (line === undefined) throw new Error(`the node did not log ${pattern}:\n${log}`);
      return line;
    };
    await logged(/node \d+ serving /);
    if (flags.includes("--init")) await logged(/administrator context saved/); // the next command needs it
    return { logged, ended };
  }

  async close(): Promise<void> {
    for (const stop of this.stops) await stop();
    await this.runner.close?.();
  }
}

export function withDownload(platform: Platform, body: (download: Download) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const download = new Download(await platform.prepare(unpack(platform.download, directory), directory), directory);
    try {
      await body(download);
    } finally {
      await download.close();
    }
  });
}

/** Returns the path of the executable. */
export function unpack(platform: string, directory: string): string {
  const sums = readFileSync(join(release, "SHA256SUMS"), "utf8");
  const [, sum, name] = new RegExp(`^(\\w+)  (proa-.*-${platform}\\.(?:gz|zip))$`, "m").exec(sums) ?? [];
  if (name === undefined) throw new Error(`${release} has no download for ${platform}`);
  const bytes = readFileSync(join(release, name));
  if (createHash("sha256").update(bytes).digest("hex") !== sum) throw new Error(`${name} does not match SHA256SUMS`);
  if (name.endsWith(".zip")) {
    execFileSync("unzip", ["-q", join(release, name)], { cwd: directory });
    return join(directory, "proa.exe");
  }
  writeFileSync(join(directory, "proa"), gunzipSync(bytes), { mode: 0o755 });
  return join(directory, "proa");
}

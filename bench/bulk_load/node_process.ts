/** The process of one node in its cgroup. Restarts the process if it ends, and records its resource use. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { orNull } from "../../src/lib/system_errors.ts";
import type { Cgroup } from "./cgroup.ts";

const restartDelayMs = 1000;

export class NodeProcess {
  /** The cause of each end that this program did not ask for. */
  readonly kills: string[] = [];
  /** The kinds of the alarms that this node raised. */
  readonly alarms = new Set<string>();
  /** Anonymous memory is the part of the resident memory that the kernel cannot reclaim. */
  readonly usage = { residentBytes: 0, peakBytes: 0, anonymousPeakBytes: 0, descriptors: 0, descriptorsPeak: 0 };
  /** Set before the node is removed from the cluster, after which it may exit by itself. */
  isLeaving = false;
  onKilled: ((cause: string) => void) | null = null;
  private child: ChildProcess | null = null;
  private restart: ReturnType<typeof setTimeout> | undefined;

  constructor(
    readonly name: string,
    readonly cgroup: Cgroup,
    private readonly directory: string,
  ) {}

  get logPath(): string {
    return `${this.directory}/${this.name}.log`;
  }

  start(command: readonly string[]): void {
    const log = openSync(this.logPath, "a");
    const killsBefore = this.cgroup.kills;
    const env = isolatedEnvironment(this.directory);
    const child = spawn("sh", this.cgroup.shellArguments(command), { stdio: ["ignore", log, log], env });
    closeSync(log);
    this.child = child;
    this.isLeaving = false;
    child.on("exit", (code, signal) => {
      if (this.child !== child) return;
      this.child = null;
      if (this.isLeaving && signal === null) return;
      const cause = this.cgroup.kills > killsBefore ? "out of memory" : `exit with ${code ?? signal}`;
      this.kills.push(cause);
      this.onKilled?.(cause);
      if (!this.isLeaving) this.restart = setTimeout(() => this.start(command), restartDelayMs);
    });
  }

  /** Sends SIGKILL before it returns, and resolves when the process has exited. */
  async stop(): Promise<void> {
    const { child } = this;
    clearTimeout(this.restart);
    this.child = null;
    if (child?.kill("SIGKILL") === true) await once(child, "exit");
  }

  /** Updates {@link usage}. */
  sample(): void {
    const { usage } = this;
    const proc = `/proc/${this.child?.pid ?? 0}`;
    const status = orNull(() => readFileSync(`${proc}/status`, "utf8")) ?? "";
    const bytesOf = (field: string): number =>
      1024 * Number(new RegExp(`^${field}:\\s*(\\d+)`, "m").exec(status)?.[1] ?? 0);
    usage.residentBytes = bytesOf("VmRSS");
    usage.peakBytes = Math.max(usage.peakBytes, bytesOf("VmHWM"));
    usage.anonymousPeakBytes = Math.max(usage.anonymousPeakBytes, bytesOf("RssAnon"));
    usage.descriptors = orNull(() => readdirSync(`${proc}/fd`).length) ?? 0;
    usage.descriptorsPeak = Math.max(usage.descriptorsPeak, usage.descriptors);
  }
}

/** Keeps the user's settings and saved contexts away from nodes and commands, and the reverse. */
export function isolatedEnvironment(directory: string): NodeJS.ProcessEnv {
  return { PATH: process.env.PATH, HOME: directory };
}

/** The child processes and the temporary directory of one cluster. Both are removed when the benchmark exits. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const { PATH, HOME } = process.env;

export class Processes {
  readonly directory = mkdtempSync(join(tmpdir(), "proa-bench-"));
  private readonly children = new Map<number, ChildProcess>();
  private readonly logs = new Map<number, string>();
  private readonly ended = new AbortController();
  /** Aborts when the cluster stops, or when a process exits by itself. */
  readonly signal = this.ended.signal;

  constructor() {
    process.on("exit", this.stop);
  }

  /** Returns the process id. The process inherits no settings, such as `GOGC`, which would tune only one of the stores. */
  start([program = "", ...args]: readonly string[], env: NodeJS.ProcessEnv = {}): number {
    const path = join(this.directory, `${this.logs.size}.log`);
    const log = openSync(path, "a");
    const child = spawn(program, args, { stdio: ["ignore", log, log], env: { PATH, HOME, ...env } });
    closeSync(log);
    const { pid } = child;
    if (pid === undefined) throw new Error(`Cannot run ${program}`);
    this.children.set(pid, child);
    this.logs.set(pid, path);
    child.on("exit", (code, signal) => {
      this.children.delete(pid);
      if (signal === "SIGKILL" || this.signal.aborted) return;
      this.ended.abort(
        new Error(`${program} exited with ${code ?? signal}: ${readFileSync(path, "utf8").slice(-2000)}`),
      );
    });
    return pid;
  }

  outputOf(pid: number): Buffer {
    return readFileSync(this.logs.get(pid) ?? "");
  }

  async kill(pid: number): Promise<void> {
    const child = this.children.get(pid);
    if (child === undefined) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  }

  readonly stop = (): void => {
    process.off("exit", this.stop);
    this.ended.abort();
    for (const child of this.children.values()) child.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
  };
}

/**
 * Runs shell commands one at a time, so that none outlives this process. Each has its own process group, and a small
 * guard script kills the running one when this process ends, even by SIGKILL. Commands have no time limit.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { Writable } from "node:stream";
import { exitStatusOf, startedPid } from "./process_group.ts";
import { signalProcess } from "../../src/host/processes.ts";

export interface HandlerStart {
  readonly command: string;
  readonly env: NodeJS.ProcessEnv;
  /** The command's standard input. The caller closes it. */
  readonly stdin: number;
}

/** Starts the command only after the guard knows its group. If this process ends first, the command never starts. */
const gateScript = `
read -r proa_gate <&3 || exit 125
exec 3<&-
exec /bin/sh -c "$1"
`;

/**
 * Each input line names the running group, or none, and is acknowledged. End of file means that this process is gone:
 * the guard kills the group and removes our folder.
 */
const guardScript = `
trap '' PIPE
while read -r group; do running=$group; echo; done
[ -z "$running" ] || kill -s KILL -- "-$running"
[ -z "$1" ] || rm -rf -- "$1"
`;

/** The longest environment variable: Linux allows 128 KiB including the name, Windows 32,767 characters. */
export const variableBytesMax = process.platform === "win32" ? 30_000 : 128 * 1024 - 64;

/** Windows has neither /bin/sh nor process groups, so commands run unguarded there. */
const hasGroups = process.platform !== "win32";

export class HandlerProcesses {
  private running: ChildProcess | null = null;
  /** Called when the guard has read the last line, or is gone. */
  private onGuardAck: () => void = () => undefined;

  /** `guard` is null on systems without process groups. */
  private constructor(private readonly guard: ChildProcess | null) {
    guard?.stdout?.on("data", () => this.onGuardAck()).once("close", () => this.onGuardAck());
  }

  /** `folder`, unless it is "", is removed when this process is gone. Throws LOCAL_RESOURCE. */
  static async start(folder: string): Promise<HandlerProcesses> {
    if (!hasGroups) return new HandlerProcesses(null);
    const stdio = ["pipe", "pipe", "ignore"] as const;
    const args = ["-c", guardScript, "proa-guard", folder];
    const guard = spawn("/bin/sh", args, { stdio: [...stdio], detached: true });
    await startedPid(guard);
    guard.stdin.on("error", () => undefined); // if the guard is killed, continue unguarded
    return new HandlerProcesses(guard);
  }

  /** Resolves to the exit status: 128 + N where signal N ended it. Throws LOCAL_RESOURCE where it cannot be started. */
  async run({ command, env, stdin }: HandlerStart): Promise<number> {
    const child = hasGroups
      ? spawn("/bin/sh", ["-c", gateScript, "proa", command], {
          env,
          stdio: [stdin, "inherit", "inherit", "pipe"],
          detached: true,
        })
      : spawn(command, { shell: true, env, stdio: [stdin, "inherit", "inherit"] });
    this.running = child;
    const ended = exitStatusOf(child);
    try {
      await this.notifyGuard(String(await startedPid(child)));
      const gate = child.stdio[3];
      if (gate instanceof Writable) gate.on("error", () => undefined).end("go\n"); // an error: the shell was killed
      return await ended;
    } finally {
      this.running = null;
      await this.notifyGuard("");
    }
  }

  /** Sends a signal to the running command and all its children. */
  signal(signal: NodeJS.Signals): void {
    const pid = this.running?.pid;
    if (pid !== undefined) signalProcess(hasGroups ? -pid : pid, signal);
  }

  /** Resolves once the guard has acknowledged the line or is gone. A completed write does not prove delivery. */
  private notifyGuard(line: string): Promise<void> {
    const { guard } = this;
    const stdin = guard?.stdin ?? null;
    if (stdin === null || guard?.stdout?.readable !== true) return Promise.resolve();
    return new Promise((resolve) => {
      this.onGuardAck = resolve;
      stdin.write(`${line}\n`);
    });
  }
}

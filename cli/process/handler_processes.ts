/**
 * Shell commands that run one after another, none of which outlives this process: each has a process group of its own, and a
 * small shell script kills the last one when this process ends, even by SIGKILL. A command may run for any time.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { Writable } from "node:stream";
import { exitStatusOf, startedPid } from "./process_group.ts";
import { signalProcess } from "../../src/local/processes.ts";

export interface HandlerStart {
  readonly command: string;
  readonly env: NodeJS.ProcessEnv;
  /** The descriptor that it reads; the caller closes it. */
  readonly stdin: number;
}

/** Begins with the command only when the guard knows of it: if we are gone before, it never does. */
const gateScript = `
read -r proa_gate <&3 || exit 125
exec 3<&-
exec /bin/sh -c "$1"
`;

/** Each line names the group that runs, or none, and is answered; the end of the lines says that we are gone. Removes our folder of files, too. */
const guardScript = `
trap '' PIPE
while read -r group; do running=$group; echo; done
[ -z "$running" ] || kill -s KILL -- "-$running"
[ -z "$1" ] || rm -rf -- "$1"
`;

/** The longest environment variable: Linux allows 128 KiB including the name, Windows 32,767 characters. */
export const variableBytesMax = process.platform === "win32" ? 30_000 : 128 * 1024 - 64;

/** Windows has neither /bin/sh nor groups: there a command is run as it is. */
const hasGroups = process.platform !== "win32";

export class HandlerProcesses {
  private running: ChildProcess | null = null;
  /** Called when the guard has read the last line, or is gone. */
  private heard: () => void = () => undefined;

  /** `guard` is null where there are no groups. */
  private constructor(private readonly guard: ChildProcess | null) {
    guard?.stdout?.on("data", () => this.heard()).once("close", () => this.heard());
  }

  /** `folder`, unless it is "", is removed when this process is gone. Throws LOCAL_RESOURCE. */
  static async start(folder: string): Promise<HandlerProcesses> {
    if (!hasGroups) return new HandlerProcesses(null);
    const stdio = ["pipe", "pipe", "ignore"] as const;
    const args = ["-c", guardScript, "proa-guard", folder];
    const guard = spawn("/bin/sh", args, { stdio: [...stdio], detached: true });
    await startedPid(guard);
    guard.stdin.on("error", () => undefined); // it was killed: then nothing guards, and all goes on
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
      await this.tellGuard(String(await startedPid(child)));
      const gate = child.stdio[3];
      if (gate instanceof Writable) gate.on("error", () => undefined).end("go\n"); // an error: the shell was killed
      return await ended;
    } finally {
      this.running = null;
      await this.tellGuard("");
    }
  }

  /** Sends a signal to the command that runs, with all that it has started. */
  signal(signal: NodeJS.Signals): void {
    const pid = this.running?.pid;
    if (pid !== undefined) signalProcess(hasGroups ? -pid : pid, signal);
  }

  /** Resolves once the guard has the line, or is gone: that it was written does not say that it has left. */
  private tellGuard(line: string): Promise<void> {
    const { guard } = this;
    const stdin = guard?.stdin ?? null;
    if (stdin === null || guard?.stdout?.readable !== true) return Promise.resolve();
    return new Promise((resolve) => {
      this.heard = resolve;
      stdin.write(`${line}\n`);
    });
  }
}

/**
 * Runs a program with a deadline that holds even if this process is killed or stopped. The program has its own process
 * group, shared with a small guard script. The guard is repeatedly told how long the program may still run, and kills
 * the group when that time is over or this process is gone.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { Writable } from "node:stream";
import { guardScript } from "./guard_script.ts";
import { exitStatusOf, startedPid } from "./process_group.ts";
import { signalProcess } from "../../src/host/processes.ts";
import { assert } from "../../src/lib/assert.ts";

export interface GuardedProgram {
  readonly program: string;
  readonly programArguments: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** The initial deadline, on the clock of `performance.now()`. */
  readonly until: number;
}

/** The share of the remaining time that is given to the guard, because it starts counting slightly later. */
const guardTimeFraction = 0.95;

/** The guard's longest single sleep, which may outlive the program by that long. Seconds. */
const sleepSecondsMax = 5;

export class GuardedChild {
  /** Resolves to the exit status: 128 + N where signal N ended it. */
  readonly ended: Promise<number>;
  private killTimer: NodeJS.Timeout | null = null;
  private hasEnded = false;

  private constructor(
    child: ChildProcess,
    /** The id of the process and its group. The id cannot be reused while the guard is in the group. */
    private readonly pid: number,
    private readonly guard: Writable,
  ) {
    this.ended = exitStatusOf(child).then((status) => this.endGuard(status));
  }

  /**
   * The exit status is 127 if the program does not exist, and 126 if it cannot be executed. Throws LOCAL_RESOURCE if
   * there is no shell.
   */
  static async start({ program, programArguments, env, until }: GuardedProgram): Promise<GuardedChild> {
    const child = spawn("/bin/sh", ["-c", guardScript, "proa", program, ...programArguments], {
      env,
      stdio: ["inherit", "inherit", "inherit", "pipe"],
      detached: true,
    });
    const pid = await startedPid(child);
    const guard = child.stdio[3];
    assert(guard instanceof Writable, "descriptor 3 of the guard is not a pipe");
    guard.on("error", () => undefined); // the group was killed
    process.kill(-pid, 0); // throws unless the child leads its own group; else the guard would kill ours
    const guarded = new GuardedChild(child, pid, guard);
    await guarded.setDeadline(until); // the program starts only after this arrives
    return guarded;
  }

  /** Sets the deadline, on the clock of `performance.now()`. Resolves once it has been written to the guard. */
  setDeadline(time: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.hasEnded) return resolve();
      const seconds = (guardTimeFraction * Math.max(0, time - performance.now())) / 1000;
      const sleeps = Math.max(1, Math.ceil(seconds / sleepSecondsMax));
      this.guard.write(
        `${Array(sleeps)
          .fill((seconds / sleeps).toFixed(3))
          .join(" ")}\n`,
        () => resolve(),
      );
    });
  }

  /** Sends a signal to the whole group, unless the program has ended. */
  signal(signal: NodeJS.Signals): void {
    if (!this.hasEnded) signalProcess(-this.pid, signal);
  }

  /** Sends SIGTERM to the group, and SIGKILL at `killAt`. */
  end({ killAt }: { readonly killAt: number }): void {
    this.signal("SIGTERM");
    this.killTimer = setTimeout(() => this.signal("SIGKILL"), Math.max(0, killAt - performance.now()));
  }

  /**
   * Stops the guard. The program's children keep running, unless the lock was lost, in which case the guard kills them.
   * Resolves to `status`.
   */
  private endGuard(status: number): Promise<number> {
    const isLost = this.killTimer !== null;
    if (this.killTimer !== null) clearTimeout(this.killTimer);
    this.hasEnded = true;
    return new Promise((resolve) => {
      this.guard.end(isLost ? "" : "end\n", () => resolve(status));
    });
  }
}

/**
 * Runs a program with a deadline that holds even if this process is killed or stopped. A small guard script is
 * repeatedly told how long the program may still run, and kills the program and its children when that time is over or
 * this process is gone.
 */
import { hasTerminal, type Program, startAtTerminal, type StartedProgram, startInOwnSession } from "./guarded_start.ts";

export interface GuardedProgram extends Program {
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

  private constructor(private readonly started: StartedProgram) {
    this.ended = started.status.then((status) => this.endGuard(status));
  }

  /**
   * The exit status is 127 if the program does not exist, and 126 if it cannot be executed. Throws LOCAL_RESOURCE if
   * there is no shell.
   */
  static async start(program: GuardedProgram): Promise<GuardedChild> {
    const started = await (hasTerminal() ? startAtTerminal(program) : startInOwnSession(program));
    const guarded = new GuardedChild(started);
    await guarded.setDeadline(program.until); // the program starts only after this arrives
    return guarded;
  }

  /** Sets the deadline, on the clock of `performance.now()`. Resolves once it has been written to the guard. */
  setDeadline(time: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.hasEnded) return resolve();
      const seconds = (guardTimeFraction * Math.max(0, time - performance.now())) / 1000;
      const sleeps = Math.max(1, Math.ceil(seconds / sleepSecondsMax));
      this.started.guard.write(
        `${Array(sleeps)
          .fill((seconds / sleeps).toFixed(3))
          .join(" ")}\n`,
        () => resolve(),
      );
    });
  }

  /** Passes on a signal that this process has received, unless the program has ended. */
  forward(signal: NodeJS.Signals): void {
    if (!this.hasEnded) this.started.forward(signal);
  }

  private signal(signal: NodeJS.Signals): void {
    if (!this.hasEnded) this.started.signal(signal);
  }

  /** Sends SIGTERM to the program and its children, and SIGKILL at `killAt`. */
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
      this.started.guard.end(isLost ? "" : "end\n", () => resolve(status));
    });
  }
}

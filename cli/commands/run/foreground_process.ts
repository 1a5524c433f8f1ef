/** Runs a program in proa's own process group, so that the program keeps the controlling terminal. */
import { spawn, type ChildProcess } from "node:child_process";
import type { HandlerStart } from "../../process/handler_processes.ts";
import { exitStatusOf, startedPid } from "../../process/process_group.ts";

/** The terminal sends these to the whole foreground group. Forwarding them would deliver them twice. */
const terminalSignals: readonly NodeJS.Signals[] = ["SIGINT", "SIGQUIT", "SIGWINCH"];

export class ForegroundProcess {
  private child: ChildProcess | null = null;

  /** Resolves to the exit status. Throws LOCAL_RESOURCE if the shell cannot be started. */
  async run({ command, env, stdin }: HandlerStart): Promise<number> {
    this.child = spawn(command, { shell: true, env, stdio: [stdin, "inherit", "inherit"] });
    const [status] = await Promise.all([exitStatusOf(this.child), startedPid(this.child)]);
    return status;
  }

  signal(signal: NodeJS.Signals): void {
    if (!terminalSignals.includes(signal)) this.child?.kill(signal);
  }
}

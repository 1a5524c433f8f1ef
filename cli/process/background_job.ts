/**
 * At its exit, Bun restores the terminal modes that it found at its start. A background job finds those of the shell's
 * line editor, so its exit would leave the terminal without echo.
 */
import { closeSync } from "node:fs";
import { stdoutIsTerminal } from "../output/output.ts";
import { readProcessStat } from "../../src/host/process_stat.ts";
import { orNull } from "../../src/lib/system_errors.ts";

/** On Linux, keeps a process that was started in the background from changing its terminal when it exits. */
export function keepTerminalModes(): void {
  if (process.platform !== "linux" || !stdoutIsTerminal() || !isInBackground()) return;
  if (typeof process.reallyExit !== "function") return; // it is undocumented
  // Unlike a listener, this runs after all listeners of the event `exit`, which may still print.
  const exit = process.reallyExit.bind(process);
  process.reallyExit = (status) => {
    for (const descriptor of [0, 1, 2]) orNull(() => closeSync(descriptor));
    return exit(status);
  };
}

function isInBackground(): boolean {
  const [, , group, , , foregroundGroup] = orNull(() => readProcessStat(process.pid)) ?? [];
  return group !== foregroundGroup && foregroundGroup !== "-1";
}

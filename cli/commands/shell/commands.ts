/** `proa shell`: an interactive prompt. */
import { command } from "../../parser/command.ts";

const shell = command({
  path: ["shell"],
  inSpace: true,
  summary: "Open an interactive prompt for a cluster",
  description:
    "Each line is a proa command without the word proa. Tab completes commands, flags and keys. " +
    "The global options of the shell apply to every command, and a password is asked for only once. " +
    "If stdin is not a terminal, runs its lines in order, and exits with the status of the first command that fails.",
  timeLimit: "step",
  examples: [{ command: "proa shell --context prod", description: "exit with quit or Ctrl-D" }],
});

export const shellCommands = [shell];

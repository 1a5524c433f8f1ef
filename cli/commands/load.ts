/** Loads the declarations that a command line needs. Building the whole table takes longer than a request. */
import type { Command } from "../parser/command.ts";
import { commandNamedIn, type Invocation, parseCommandLine } from "../parser/command_line.ts";
import { withoutLeadingOptions } from "../parser/program_words.ts";
import { unlessFailed } from "../../src/lib/errors.ts";

/**
 * {@link parseCommandLine} with the declarations that `argv` needs. A valid line of a daily command needs only its own.
 * An error may suggest any command, so it comes from the whole table.
 */
export async function parseArguments(argv: readonly string[], exactArgv: readonly string[]): Promise<Invocation> {
  const daily = await dailyCommandIn(argv);
  const invocation = daily && unlessFailed(() => parseCommandLine(argv, [daily], exactArgv));
  return invocation?.kind === "run" ? invocation : parseCommandLine(argv, await allCommands(), exactArgv);
}

export async function allCommands(): Promise<readonly Command[]> {
  return (await import("./index.ts")).commands;
}

/** The command that `argv` names without an alias, if scripts call its group in loops, or if the group starts a node. */
export async function dailyCommandIn(argv: readonly string[]): Promise<Command | undefined> {
  const words = withoutLeadingOptions(argv);
  return commandNamedIn(words, await dailyGroup(words[0]));
}

async function dailyGroup(word: string | undefined): Promise<readonly Command[]> {
  switch (word) {
    case "kv":
    case "get":
    case "put":
    case "del":
    case "ls":
      return (await import("./kv/commands.ts")).kvCommands;
    case "lock":
      return (await import("./lock/commands.ts")).lockCommands;
    case "wait":
      return (await import("./wait/commands.ts")).waitCommands;
    case "node":
      return (await import("./node/commands.ts")).nodeCommands;
    case "etcd":
      return (await import("./etcd/commands.ts")).etcdCommands;
    default:
      return [];
  }
}

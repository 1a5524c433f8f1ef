/** Loads the declarations of commands. The whole table takes longer to build than a request takes. */
import type { Command } from "../parser/command.ts";
import { commandNamedIn } from "../parser/command_line.ts";
import { withoutLeadingOptions } from "../parser/program_words.ts";

export async function allCommands(): Promise<readonly Command[]> {
  return (await import("./index.ts")).commands;
}

/** The command that `argv` names without an alias, if its group is one that scripts call in loops. */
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
    default:
      return [];
  }
}

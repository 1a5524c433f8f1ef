/** Makes suggested commands go to the same cluster, space and user as the command that prints them. */
import { type Hint, type HintPart, hintText, type SuggestedCommand } from "../../src/lib/errors.ts";
import { commands } from "../commands/index.ts";
import type { Context } from "../context.ts";
import { connectionFlags } from "./connection_options.ts";
import { type Command, traitsOf } from "../parser/command.ts";

/** Prints a note that suggests a command. */
export function noteCommand(note: Hint, context: Context): void {
  context.output.note(connectedText(note, context));
}

/** The text of `hint`, with the connection flags in each command. */
export function connectedText(hint: Hint, context: Context): string {
  return hintText([hint].flat().map((part) => (typeof part === "string" ? part : withConnection(part, context))));
}

/** Adds those of `flags` that the command takes and does not have yet. A command that is no client stays as it is. */
export function withConnection(
  { command }: SuggestedCommand,
  context: Context,
  flags = connectionFlags(context),
): SuggestedCommand {
  const declared = clientCommandOf(command);
  const end = command.includes("--") ? command.indexOf("--") : command.length;
  const given = command.slice(0, end).map((word) => (word === "-e" ? "--endpoints" : word));
  const added = flags.filter(([flag]) => !given.includes(flag) && (flag !== "--space" || declared?.inSpace === true));
  return { command: command.toSpliced(end, 0, ...(declared === undefined ? [] : added.flat())) };
}

/** Marks the name of each client command in a line for a shell, which may also run other programs. */
export function commandsInLine(line: string): Hint {
  const words = line.split(" ");
  const parts: HintPart[] = [];
  while (words.length > 0) {
    const path = clientCommandOf(words)?.path;
    parts.push(" ", path === undefined ? (words.shift() ?? "") : { command: words.splice(0, 1 + path.length) });
  }
  return parts.slice(1);
}

/** The declaration of the command that a line runs, if that command connects to a cluster. */
export function clientCommandOf([program, ...words]: readonly string[]): Command | undefined {
  const declared = commands.findLast(({ path }) => program === "proa" && path.every((word, at) => words[at] === word));
  return declared !== undefined && traitsOf(declared).connects ? declared : undefined;
}

/** Whether a command that a text recommends is one that proa takes. */
import { commands } from "../../cli/commands/index.ts";
import { splitWords } from "../../cli/input/shell_words.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** What is wrong with the words that follow `proa`; null: nothing. */
export function commandProblem(line: string): string | null {
  try {
    const { kind } = parseCommandLine(splitWords(line), commands);
    return kind === "run" ? null : kind;
  } catch (error) {
    if (error instanceof ProaError) return error.message;
    throw error;
  }
}

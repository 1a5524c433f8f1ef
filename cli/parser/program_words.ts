/**
 * Finds the program in a command line such as `proa lock deploy ./job --force`. The program gets every word after its name.
 * The parser reads proa's options anywhere before `--`, so this file inserts a `--` that the user has left out.
 */
import type { Command } from "./command.ts";
import { globalOptions } from "./global_options.ts";
import { optionNamedBy, rejectOptionsAsValues, type Token, tokenize } from "./tokens.ts";
import { usageError } from "./usage_error.ts";

/** A command line in two parts. */
export interface SplitLine {
  /** The words that proa reads. They end with the `--` before a program. */
  readonly own: readonly string[];
  /** The program and its arguments; empty if the line has no program. */
  readonly program: readonly string[];
}

/** Throws USAGE if a word could belong to either part, or if an unset variable seems to have removed a word. */
export function splitAtProgram(argv: readonly string[], table: readonly Command[]): SplitLine {
  const whole = { own: argv, program: [] };
  const operandsOf = (tokens: readonly Token[]) => tokens.filter(({ kind }) => kind === "operand");
  const typed = operandsOf(tokenize(argv, globalOptions));
  const command = table.find(({ path }) => path.every((word, at) => typed[at]?.words[0] === word));
  const position = Object.keys(command?.args ?? {}).indexOf(command?.programIn ?? "");
  if (command === undefined || position === -1) return whole;
  const options = { ...globalOptions, ...command.options };
  const tokens = tokenize(argv, options);
  const start = operandsOf(tokens)[command.path.length + position];
  if (start === undefined) return whole;
  const before = tokens.slice(0, tokens.indexOf(start));
  if (before.some(({ kind }) => kind === "unknown")) return whole; // the parser reports it

  const commandName = command.path.join(" ");
  const placeholders = Object.keys(command.args).slice(0, position).join(" ").toUpperCase();
  const syntax = ["proa", commandName, placeholders, "[OPTIONS] -- PROGRAM [ARGUMENTS]"].filter(Boolean).join(" ");
  const refusal = (reason: string) => usageError(commandName, reason, `write the command as: ${syntax}`);
  rejectOptionsAsValues(before, options); // first, because such an option shifts the start of the program
  const own = before.flatMap(({ words }) => words);
  const program = argv.slice(own.length);
  const separatorAt = before.findIndex(({ kind }) => kind === "separator");
  if (separatorAt === -1) {
    const ambiguous = program.map((word) => optionNamedBy(word, options)).find((name) => name !== null);
    if (ambiguous === undefined) return { own: [...own, "--"], program };
    throw refusal(`${ambiguous} follows the program, but is also an option of proa`);
  }
  // `proa lock $UNSET -- nice ./job` would take the lock `nice`. Only a name that begins with a dash needs to follow `--`.
  if (position > 0 && before[separatorAt + 1]?.words[0]?.startsWith("-") === false)
    throw refusal(`${placeholders} is missing before --`);
  return { own, program };
}

/** `argv` without the global options at its start. */
export function withoutLeadingOptions(argv: readonly string[]): readonly string[] {
  if (argv[0]?.startsWith("-") !== true) return argv;
  const tokens = tokenize(argv, globalOptions);
  const start = tokens.findIndex(({ kind }) => kind !== "option");
  return start === -1 ? [] : tokens.slice(start).flatMap(({ words }) => words);
}

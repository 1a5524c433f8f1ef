/**
 * Finds the program in a command line such as `proa lock deploy ./job --force`. The program gets every word after its name.
 * The parser reads proa's options anywhere before `--`, so this file inserts a `--` that the user has left out.
 */
import { type Command, kebabCase, type OptionSpecs } from "./command.ts";
import { globalOptions } from "./global_options.ts";
import { markBarePrefix } from "./key_prefix.ts";
import { usageError } from "./usage_error.ts";

/** A command line in two parts. */
export interface SplitLine {
  /** The words that proa reads. They end with the `--` before a program. */
  readonly own: readonly string[];
  /** The program and its arguments; empty if the line has no program. */
  readonly program: readonly string[];
}

/** An operand, `--`, an option of proa with its value, or an unknown option. */
interface Token {
  readonly kind: "operand" | "separator" | "option" | "unknown";
  /** The option without its value, which may be a secret. */
  readonly name: string;
  readonly words: readonly string[];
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
  const isOwn = (word: string): boolean => isOption(word) && readOption(word, options).kind === "option";
  for (const { kind, name, words } of before) {
    const [, value] = words;
    if (kind === "option" && value !== undefined && (value === "--" || isOwn(value)))
      throw usageError(commandName, `${name} needs a value`, "write a value that begins with a dash as --OPTION=VALUE");
  }
  const own = before.flatMap(({ words }) => words);
  const program = argv.slice(own.length);
  const separatorAt = before.findIndex(({ kind }) => kind === "separator");
  if (separatorAt === -1) {
    const ambiguous = program.find(isOwn);
    if (ambiguous === undefined) return { own: [...own, "--"], program };
    throw refusal(`${readOption(ambiguous, options).name} follows the program, but is also an option of proa`);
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

/** Groups the words as commander does. */
function tokenize(argv: readonly string[], options: OptionSpecs): readonly Token[] {
  const marked = markBarePrefix(argv);
  const tokens: Token[] = [];
  let takesOptions = true;
  for (let at = 0; at < argv.length;) {
    const word = marked[at] ?? "";
    const { kind, name, wordCount } = takesOptions && isOption(word) ? readOption(word, options) : operand;
    if (kind === "separator") takesOptions = false;
    tokens.push({ kind, name, words: argv.slice(at, at + wordCount) });
    at += wordCount;
  }
  return tokens;
}

/** A negative number is an operand. */
function isOption(word: string): boolean {
  return /^-./s.test(word) && !/^-(\d+|\d*\.\d+)(e[+-]?\d+)?$/.test(word);
}

type TokenStart = Omit<Token, "words"> & { readonly wordCount: number };

const operand: TokenStart = { kind: "operand", name: "", wordCount: 1 };

function readOption(word: string, options: OptionSpecs): TokenStart {
  if (word === "--") return { kind: "separator", name: word, wordCount: 1 };
  if (word === "--help") return { kind: "option", name: word, wordCount: 1 };
  if (word.startsWith("--")) {
    const [name = ""] = word.split("=", 1);
    const spec = Object.entries(options).find(([each]) => `--${kebabCase(each)}` === name)?.[1];
    if (spec === undefined) return { kind: "unknown", name, wordCount: 1 };
    if (spec.placeholder !== null) return { kind: "option", name, wordCount: name === word ? 2 : 1 };
    return { kind: name === word ? "option" : "unknown", name, wordCount: 1 };
  }
  // In a group such as -qn4, the first letter that takes a value takes the rest of the word, or else the next word.
  for (let at = 1; at < word.length; at++) {
    const name = word.slice(0, at + 1);
    const spec = Object.values(options).find(({ short }) => short === word[at]);
    if (spec === undefined) return { kind: word.slice(at) === "h" ? "option" : "unknown", name, wordCount: 1 };
    if (spec.placeholder !== null) return { kind: "option", name, wordCount: name === word ? 2 : 1 };
  }
  return { kind: "option", name: word, wordCount: 1 };
}

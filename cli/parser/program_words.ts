/**
 * Checks the words after a program that no `--` precedes. The parser reads proa's options anywhere on the line, so it
 * would take `-n 4` from the job in `proa lock deploy ./job -n 4`.
 */
import { hideSecretArguments } from "../../src/lib/secrets.ts";
import { type Command, InvalidValueError, kebabCase, type OptionSpec, type OptionSpecs } from "./command.ts";
import { globalOptions } from "./global_options.ts";
import { markBarePrefix } from "./key_prefix.ts";
import { usageError } from "./usage_error.ts";
import { similarWords } from "../../src/lib/suggestion.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";

/** An operand, `--`, or an option with its value. `short` and `long` are options of proa. */
interface Token {
  readonly kind: "operand" | "separator" | "short" | "long" | "unknown";
  /** The option without its value, which may be a secret. */
  readonly name: string;
  readonly words: readonly string[];
}

interface ProgramLine {
  readonly command: Command;
  readonly before: readonly Token[];
  /** The program and all that follows it. */
  readonly after: readonly Token[];
}

/**
 * Throws USAGE if a short or unknown option follows the program, and otherwise returns the warnings. `accepts` tests
 * whether a command line is valid.
 */
export function checkProgramWords(
  argv: readonly string[],
  table: readonly Command[],
  accepts: (argv: readonly string[]) => boolean,
): readonly string[] {
  const line = splitAtProgram(argv, table);
  if (line === null) return [];
  checkOptionValues(line);
  if (line.before.some(({ kind }) => kind === "separator")) return [];
  const { command, before, after } = line;
  const short = after.find(({ kind }) => kind === "short");
  if (short !== undefined) {
    const reason = `${short.name} follows the program, but is also an option of proa`;
    throw usageError(command.path.join(" "), reason, spellings(line, accepts));
  }
  const unknown = after.find(({ kind }) => kind === "unknown");
  const onlyPrints = [...before, ...after].some(({ name }) => ["--help", "--version", "-h", "-V"].includes(name));
  if (unknown !== undefined && !onlyPrints) {
    const names = Object.keys({ ...globalOptions, ...command.options }).map(kebabCase);
    const [similar] = unknown.name.startsWith("--") ? similarWords(unknown.name.slice(2), names) : [];
    // The arguments are left out, because any of them may be a password.
    const start = spellings({ ...line, after: [{ kind: "operand", name: "", words: ["PROGRAM"] }] }, () => false);
    const hint = `${similar === undefined ? "" : `did you mean --${similar}? Otherwise, `}${start} …`;
    throw usageError(command.path.join(" "), `unknown option '${unknown.name}'`, hint);
  }
  // Compatibility (0.4.0): scripts rely on proa reading these words.
  const taken = after.filter(({ kind }) => kind === "long" || kind === "separator").map(({ name }) => name);
  if (taken.length === 0) return [];
  const advice = "write proa's options first, then --, then the program with its arguments";
  return [`the program does not get ${[...new Set(taken)].join(" and ")}, which proa reads itself; ${advice}`];
}

/** `argv` without the global options at its start. */
export function withoutLeadingOptions(argv: readonly string[]): readonly string[] {
  if (argv[0]?.startsWith("-") !== true) return argv;
  const tokens = tokenize(argv, globalOptions);
  const start = tokens.findIndex(({ kind }) => kind !== "short" && kind !== "long");
  return start === -1 ? [] : tokens.slice(start).flatMap(({ words }) => words);
}

/** Null unless the line names a program. An unknown option before the program hides where the program begins. */
function splitAtProgram(argv: readonly string[], table: readonly Command[]): ProgramLine | null {
  const operandsOf = (tokens: readonly Token[]) => tokens.filter(({ kind }) => kind === "operand");
  const typed = operandsOf(tokenize(argv, globalOptions));
  const command = table.find(({ path }) => path.every((word, at) => typed[at]?.words[0] === word));
  const position = Object.keys(command?.args ?? {}).indexOf(command?.programIn ?? "");
  if (command === undefined || position === -1) return null;
  const tokens = tokenize(argv, { ...globalOptions, ...command.options });
  const program = operandsOf(tokens)[command.path.length + position];
  if (program === undefined) return null;
  const before = tokens.slice(0, tokens.indexOf(program));
  return before.some(({ kind }) => kind === "unknown") ? null : { command, before, after: tokens.slice(before.length) };
}

/**
 * The parser removes global options first. In `--value -v ./job x`, it would take `./job` for the value and run `x`.
 * Compatibility (0.4.0): before the program, a global option may stand there if it cannot be the value.
 */
function checkOptionValues({ command, before, after }: ProgramLine): void {
  for (const token of [...before, ...after]) {
    const [name, value = ""] = token.words;
    const spec = Object.entries(command.options).find(([each]) => `--${kebabCase(each)}` === name)?.[1];
    const [global] = tokenize([value.startsWith("--") ? value : value.slice(0, 2)], globalOptions);
    if (spec === undefined || (global?.kind !== "short" && global?.kind !== "long")) continue;
    if (["-h", "--help"].includes(global.name)) continue; // the parser looks for these last
    if (!after.includes(token) && !isValueOf(spec, value)) continue;
    const reason = `${name} needs a value, but is followed by the option ${global.name}`;
    throw usageError(command.path.join(" "), reason, `write a value that begins with a dash as ${name}=VALUE`);
  }
}

function isValueOf(spec: OptionSpec, text: string): boolean {
  try {
    spec.read([text]);
    return true;
  } catch (error) {
    if (error instanceof InvalidValueError) return false;
    throw error;
  }
}

/** Groups the words as commander does, for which a negative number is an operand. */
function tokenize(argv: readonly string[], options: OptionSpecs): readonly Token[] {
  const marked = markBarePrefix(argv);
  const tokens: Token[] = [];
  let takesOptions = true;
  for (let at = 0; at < argv.length;) {
    const word = marked[at] ?? "";
    const isOption = takesOptions && /^-./s.test(word) && !/^-(\d+|\d*\.\d+)(e[+-]?\d+)?$/.test(word);
    const { kind, name, wordCount } = isOption ? readOption(word, options) : operand;
    if (kind === "separator") takesOptions = false;
    tokens.push({ kind, name, words: argv.slice(at, at + wordCount) });
    at += wordCount;
  }
  return tokens;
}

type TokenStart = Omit<Token, "words"> & { readonly wordCount: number };

const operand: TokenStart = { kind: "operand", name: "", wordCount: 1 };

function readOption(word: string, options: OptionSpecs): TokenStart {
  if (word === "--") return { kind: "separator", name: word, wordCount: 1 };
  if (word === "--help") return { kind: "long", name: word, wordCount: 1 };
  if (word.startsWith("--")) {
    const [name = ""] = word.split("=", 1);
    const spec = Object.entries(options).find(([each]) => `--${kebabCase(each)}` === name)?.[1];
    if (spec === undefined) return { kind: "unknown", name, wordCount: 1 };
    if (spec.placeholder !== null) return { kind: "long", name, wordCount: name === word ? 2 : 1 };
    return name === word ? { kind: "long", name, wordCount: 1 } : { kind: "unknown", name: `${name}=…`, wordCount: 1 };
  }
  // In a group such as -qn4, the first letter that takes a value takes the rest of the word, or else the next word.
  for (let at = 1; at < word.length; at++) {
    const name = word.slice(0, at + 1);
    const spec = Object.values(options).find(({ short }) => short === word[at]);
    if (spec === undefined) return { kind: word.slice(at) === "h" ? "short" : "unknown", name, wordCount: 1 };
    if (spec.placeholder !== null) return { kind: "short", name, wordCount: name === word ? 2 : 1 };
  }
  return { kind: "short", name: word, wordCount: 1 };
}

/** The line with the options given to the program, and with the options given to proa if proa accepts them. */
function spellings({ before, after }: ProgramLine, accepts: (argv: readonly string[]) => boolean): string {
  const wordsOf = (tokens: readonly Token[]): readonly string[] => tokens.flatMap(({ words }) => words);
  const moved = after.filter(({ kind }) => kind === "short" || kind === "long");
  const kept = after.filter(({ kind }) => kind === "operand" || kind === "unknown");
  const lineOf = (own: readonly Token[], program: readonly Token[]): readonly string[] => [
    ...own.flatMap(publicWords),
    "--",
    ...hideSecretArguments(wordsOf(program)),
  ];
  const textOf = (line: readonly string[]): string => `proa ${quoteLine(line)}`;
  const forProgram = lineOf(before, after);
  const forProa = lineOf([...before, ...moved], kept);
  // An option at the end of the line would take the separator as its value.
  const isValid = accepts(forProa) && accepts(wordsOf([...before, ...moved]));
  const hasSecret = forProgram.join() !== [...wordsOf(before), "--", ...wordsOf(after)].join();
  return [
    ...(hasSecret ? ["secrets are omitted here, and proa also reads its password from PROA_PASSWORD"] : []),
    `to pass all words to the program, put -- before it: ${textOf(forProgram)}`,
    ...(isValid ? [`to pass ${moved.map(({ name }) => name).join(" and ")} to proa: ${textOf(forProa)}`] : []),
  ].join("; ");
}

/** The name of a lock and a key stay as they are. proa asks for the password of a user who is named without one. */
function publicWords({ kind, name, words }: Token): readonly string[] {
  if (kind === "operand" || name === "--prefix" || name === "--register") return words;
  return hideSecretArguments(name === "--user" ? words.map((word) => word.replace(/:.*/s, "")) : words);
}

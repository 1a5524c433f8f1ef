/** Turns the reading of a command line into a request, with the values and the checks of the table of commands. */
import { rejectReturnsInWords } from "./carriage_returns.ts";
import { connectionOptions, InvalidValueError, kebabCase, traitsOf } from "./command.ts";
import type { ArgumentSpecs, Command, Input, OptionSpecs } from "./command.ts";
import { globalOptions, type GlobalInput } from "./global_options.ts";
import { dashedArgumentError, errorOfMistake } from "./mistakes.ts";
import { helpFlags, isOption, type Reading, readLine } from "./reader.ts";
import type { LineChecks } from "./synonyms.ts";
import { helpCommand, syntaxError, usageError } from "./usage_error.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError, unlessFailed } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/text/shell_quote.ts";

/** What a command line asks for. */
export type Invocation =
  | {
      readonly kind: "run";
      readonly command: Command;
      readonly input: Input<ArgumentSpecs, OptionSpecs>;
      readonly globals: GlobalInput;
    }
  /**
   * Help for `path`: a command, a group, or the overview if it is empty. The path may not exist. If the line may have been
   * meant as a write, `failure` follows the help.
   */
  | { readonly kind: "help"; readonly path: readonly string[]; readonly failure?: ProaError }
  | { readonly kind: "version"; readonly globals: GlobalInput }
  /** A group was given without a subcommand. */
  | { readonly kind: "missingVerb"; readonly path: readonly string[] };

/**
 * Parses the arguments (without the program name). Throws USAGE, with a suggestion if a similar command exists. The words
 * of a program come from `exactArgv`, which is `argv` with the original bytes in place of invalid UTF-8.
 */
export function parseCommandLine(argv: readonly string[], table: readonly Command[], exactArgv = argv): Invocation {
  // A suggestion is tested without suggestions of its own, which could lead back to the same line forever.
  const parseAlone = (line: readonly string[]) => parse(line, table, { accepts: () => false, textOf: () => null });
  const checks: LineChecks = {
    accepts: (line) => unlessFailed(() => maySuggest(parseAlone(line), line)) ?? false,
    textOf: (line) => (mayRepeat(readLine(line, table)) ? `proa ${quoteLine(line)}` : null),
  };
  const invocation = parse(argv, table, checks);
  if (exactArgv === argv || invocation.kind !== "run" || invocation.command.programIn === undefined) return invocation;
  const exact = parse(exactArgv, table, checks);
  assert(exact.kind === "run", "invalid UTF-8 changed the meaning of a command line");
  const { input } = invocation;
  const name = invocation.command.programIn;
  const part = name in input.args ? "args" : "options";
  return { ...invocation, input: { ...input, [part]: { ...input[part], [name]: exact.input[part][name] } } };
}

/** Whether the command line asks for JSON; undefined if it names no format. The rest of the line may be invalid. */
export function asksForJson(argv: readonly string[]): boolean | undefined {
  const { texts } = readLine(argv, []);
  const format = texts.has("json") ? "json" : texts.get("output")?.at(-1);
  return format === "table" ? false : format === "json" || format === "jsonl" || undefined;
}

/** Whether `argv` is a valid command without any text that may be a secret. Any word of an invalid line may be a secret. */
export function isPublicLine(argv: readonly string[], table: readonly Command[]): boolean {
  return unlessFailed(() => parseCommandLine(argv, table))?.kind === "run" && mayRepeat(readLine(argv, table));
}

/** The words that name what `words` mean: `kv get` for `get`, and `backup` for the alias `snapshot`. */
export function fullPath(words: readonly string[], table: readonly Command[]): readonly string[] {
  const { path, operands } = readLine(["--", ...words], table);
  return [...path, ...operands];
}

/** An argument that the user meant for another command must not become a program. Only `--` shows that it is one. */
function maySuggest(invocation: Invocation, line: readonly string[]): boolean {
  if (invocation.kind !== "run") return invocation.kind !== "missingVerb";
  const program = invocation.input.args[invocation.command.programIn ?? ""];
  return !Array.isArray(program) || program.length === 0 || line.includes("--");
}

/** The arguments and options whose text a hint or a saved history may repeat. Any other text may be a secret, or a misplaced one. */
const publicArguments = new Set(["key", "prefix", "revision"]);
const publicOptions = new Set(["prefix", "rev", "from", "at", "endpoints", "space", "output"]);

function mayRepeat({ command, operands, texts }: Reading): boolean {
  const given = Object.keys(command?.args ?? {}).slice(0, operands.length);
  return (
    given.every((name) => publicArguments.has(name)) &&
    [...texts].every(([name, values]) => publicOptions.has(name) || values.every((text) => text === ""))
  );
}

function parse(argv: readonly string[], table: readonly Command[], checks: LineChecks): Invocation {
  const reading = readLine(argv, table);
  const { path, command, operands, texts, stop } = reading;
  const program = programOf(reading);
  rejectReturnsInWords(argv.slice(0, argv.length - program.length));
  const isMisread = stop?.kind === "optionAsValue" || stop?.kind === "flagBeforeNumber";
  const hidesCommand = command === undefined && reading.unknown.length > 1; // as in `proa -Vx put k v`
  if (texts.has("version") && !isMisread && !hidesCommand) {
    if (command === undefined || Object.keys(command.args).length === 0)
      return { kind: "version", globals: readGlobals(reading) };
    throw dashedArgumentError(command, "-V and --version print the version, and do not run the command");
  }
  if (stop?.kind === "missingVerb") return { kind: "missingVerb", path };
  if (stop?.kind === "help") {
    if (command === undefined || !mayHelpBeArgument(command, reading, argv)) return { kind: "help", path };
    return {
      kind: "help",
      path,
      failure: dashedArgumentError(command, "-h and --help print the help, and write nothing"),
    };
  }
  if (stop !== null) throw errorOfMistake(stop, reading, argv, checks);
  return command === undefined
    ? { kind: "help", path: [...path.slice(1), ...operands] }
    : invocationOf(command, reading);
}

/**
 * The program in a line such as `proa lock deploy ./job --force`, with its arguments. Throws USAGE if a word could be meant
 * for proa too, or if an unset variable seems to have removed a word.
 */
function programOf({ command, operands, separatorAt, stop }: Reading): readonly string[] {
  const names = Object.keys(command?.args ?? {});
  const position = names.indexOf(command?.programIn ?? "");
  if (command === undefined || stop !== null || position === -1 || operands.length <= position) return [];
  const program = operands.slice(position);
  const commandName = command.path.join(" ");
  const placeholders = names.slice(0, position).join(" ").toUpperCase();
  const syntax = ["proa", commandName, placeholders, "[OPTIONS] -- PROGRAM [ARGUMENTS]"].filter(Boolean).join(" ");
  const refusal = (reason: string) => usageError(commandName, reason, `write the command as: ${syntax}`);
  if (separatorAt === null) {
    const ambiguous = program.find((word) => isOption(word, command.options));
    if (ambiguous === undefined) return program;
    throw refusal(`${/^--[^=]+|^-./.exec(ambiguous)?.[0]} follows the program, but is also an option of proa`);
  }
  // `proa lock $UNSET -- nice ./job` would take the lock `nice`. Only a name that begins with a dash needs to follow `--`.
  if (separatorAt < position && operands[separatorAt]?.startsWith("-") === false)
    throw refusal(`${placeholders} is missing before --`);
  return program;
}

/** Whether the request for help stands among the arguments of a write, or in the place of its last argument. */
function mayHelpBeArgument(command: Command, { operands, unknown }: Reading, argv: readonly string[]): boolean {
  const given = operands.length + unknown.filter((word) => !/^-\D/.test(word)).length;
  const args = Object.values(command.args);
  const required = args.filter(({ arity }) => arity === "required").length;
  const isLast = helpFlags.includes(argv.at(-1) ?? "");
  if (command.readsOnly === true || command.hasOwnParser === true || args.length === 0) return false;
  return given > 0 && (!isLast || given === required - 1);
}

function invocationOf(command: Command, reading: Reading): Invocation {
  const { path, options } = command;
  // A group, as in `demo --nodes 5 status`, reads its own options. None may be ignored.
  const stray = reading.texts.keys().find((name) => !(name in options) && !(name in globalOptions));
  if (stray !== undefined) throw syntaxError(`unknown option '--${kebabCase(stray)}'`, `see ${helpCommand(path)}`);
  const args: Record<string, unknown> = {};
  Object.entries(command.args).forEach(([name, spec], at) => {
    const typed = reading.operands.slice(at, spec.arity === "rest" ? undefined : at + 1);
    const isLiteral = at >= reading.operands.length - reading.literalCount;
    args[name] = readValue({ path, name, label: `<${kebabCase(name)}>`, typed }, (texts) =>
      spec.read(texts, isLiteral),
    );
  });
  const input = { args, options: readOptions({ path, specs: options }, reading) };
  const globals = readGlobals(reading);
  rejectIgnoredGlobals(command, input, globals);
  return { kind: "run", command, input, globals };
}

/** The user may expect such a command to act on the cluster or the space that the option names. */
function rejectIgnoredGlobals(command: Command, input: Input<ArgumentSpecs, OptionSpecs>, globals: GlobalInput): void {
  const { path, options, readsConnection = [] } = command;
  const reject = (name: string, reason: string): never => {
    const flag = `--${kebabCase(name)}`;
    throw usageError(`${path.join(" ")} with ${flag}`, reason, `omit ${flag}; see ${helpCommand(path)}`);
  };
  if (globals.space !== undefined && command.inSpace !== true)
    reject("space", "the command does not apply to a single space");
  if (traitsOf(command, input).connects) return;
  for (const name of connectionOptions)
    if (globals[name] !== undefined && !(name in options) && !readsConnection.includes(name))
      reject(name, "the command connects to no cluster");
}

function readGlobals(reading: Reading): GlobalInput {
  return readOptions({ path: [], specs: globalOptions }, reading);
}

/** By placeholder. */
const repeatHints: Readonly<Record<string, string>> = {
  file: "the command reads only one such file",
  text: "join the texts into one value",
  ...Object.fromEntries(["list", "ids", "nodes"].map((name) => [name, "write the whole list as one value"])),
};

function readOptions<O extends OptionSpecs>(
  { path, specs }: { readonly path: readonly string[]; readonly specs: O },
  reading: Reading,
): Input<ArgumentSpecs, O>["options"] {
  const values = Object.entries(specs).map(([name, spec]) => {
    const typed = reading.texts.get(name) ?? [];
    const label = `--${kebabCase(name)}`;
    if (spec.accumulates !== true && new Set(typed).size > 1) {
      const hint = repeatHints[spec.placeholder ?? ""] ?? `give ${label} once, or run one command for each value`;
      throw syntaxError(`${label} was given more than once`, hint);
    }
    const source = { path, name, label, typed, isBareAllowed: spec.placeholder === null || spec.valueOptional };
    return [name, readValue(source, (texts) => spec.read(texts))];
  });
  return Object.fromEntries(values) as Input<ArgumentSpecs, O>["options"]; // each value comes from the spec of its name
}

/**
 * The arguments and options for which the empty text has a meaning of its own, or whose command checks it. Any other
 * empty text probably comes from an unset variable, and must not select a default.
 */
const emptyTextNames = new Set([
  ...["key", "prefix", "start", "end", "search", "value", "default", "keyColumn", "valueColumn"],
  ...["cmd", "line", "flags", "message"],
]);

function readValue<T>(
  source: {
    readonly path: readonly string[];
    readonly name: string;
    readonly label: string;
    readonly typed: readonly string[];
    /** Set for an option that needs no value, and then has an empty text. */
    readonly isBareAllowed?: boolean;
  },
  read: (texts: readonly string[]) => T,
): T {
  try {
    if (!source.typed.includes("") || source.isBareAllowed === true || emptyTextNames.has(source.name))
      return read(source.typed);
    throw new InvalidValueError("it is empty, perhaps because a variable is not set");
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error;
    // The rejected text may be a misplaced secret, so the label alone identifies it.
    throw new ProaError("USAGE", `Cannot use ${source.label}: ${error.message}`, {
      hint: `see ${helpCommand(source.path)}`,
    });
  }
}

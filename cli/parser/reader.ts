/**
 * The only reader of a command line, and the only file that uses commander. It reports the command, the operands and the
 * texts of the options, also for an incomplete or invalid line. It converts no value and words no error.
 */
import { Command as Commander, CommanderError, Option, type ParseOptionsResult } from "commander";
import { aliasesAfter, type Route, shortForms } from "./aliases.ts";
import { type Command, kebabCase, type OptionSpec, type OptionSpecs } from "./command.ts";
import { globalOptions } from "./global_options.ts";

export interface Reading {
  /** Proa's own name of the command or group, as far as the line names one. */
  readonly path: readonly string[];
  /** Set if an alias was typed: the words that named the command, and the options that the alias implies. */
  readonly alias: { readonly typed: readonly string[]; readonly implied: readonly string[] } | null;
  /** Undefined unless `path` is a whole command. */
  readonly command: Command | undefined;
  /** The operands after the name, up to the first unknown option. */
  readonly operands: readonly string[];
  /** The first unknown option, and the later words that are no known option. */
  readonly unknown: readonly string[];
  /** By the name of the option, one text per occurrence. A flag has empty texts. */
  readonly texts: ReadonlyMap<string, readonly string[]>;
  /** For a command that starts a program, the number of operands before `--`. Null without `--`. */
  readonly separatorAt: number | null;
  /** The number of words after `--`, which are the last operands. */
  readonly literalCount: number;
  readonly stop: Stop | null;
}

/** The reason why a line cannot run. */
export type Stop =
  | { readonly kind: "help" }
  | { readonly kind: "missingVerb" }
  | { readonly kind: "unknownCommand" | "unknownOption"; readonly word: string; readonly similar: readonly string[] }
  /** `text` is commander's, and quotes only declared names. */
  | { readonly kind: "incomplete"; readonly text: string }
  | { readonly kind: "excessOperand" }
  /** An unset variable leaves such a line, and `-m $UNSET --dry-run` would write. */
  | { readonly kind: "optionAsValue"; readonly name: string }
  /** A word such as `-v2`, which commander reads as a flag and a negative number. */
  | { readonly kind: "flagBeforeNumber" };

/** Reads the arguments after the program name. With an empty `table`, reads the global options of the whole line. */
export function readLine(argv: readonly string[], table: readonly Command[]): Reading {
  const reading = read(argv, table, { allowsLone: true });
  if (reading.stop === null || !reading.texts.has("prefix")) return reading;
  // An optional value cannot begin with a dash. In `--prefix -ab`, it may, unless it has the form of one option.
  const dashed = read(argv, table, { allowsLone: false });
  const isPrefix = dashed.texts.get("prefix")?.every((text) => !/^(?:--|-[a-z]$)/i.test(text));
  return dashed.stop === null && isPrefix === true ? dashed : reading;
}

/** Whether `word` consists of global options or of `options`, with or without a value. */
export function isOption(word: string, options: OptionSpecs = {}): boolean {
  if (!word.startsWith("-") || word === "--") return false;
  const parser = newRoot();
  addOptions(parser, options, { texts: new Map(), allowsLone: true });
  const { operands, unknown } = parser.parseOptions([word, ""]); // the empty word is a value, if one is needed
  return [...operands, ...unknown].every((rest) => ["", ...helpFlags].includes(rest));
}

export const helpFlags: readonly string[] = ["-h", "--help"];

/** `-q, --quiet` or `--if-rev <revision>`: how an option is written, for commander and in help. */
export function optionFlags(name: string, spec: OptionSpec): string {
  const short = spec.short === null ? "" : `-${spec.short}, `;
  const value =
    spec.placeholder === null ? "" : spec.valueOptional ? ` [${spec.placeholder}]` : ` <${spec.placeholder}>`;
  return `${short}--${kebabCase(name)}${value}`;
}

/** The parser of the root, a group or a command. */
class Parser extends Commander {
  path: readonly string[] = [];
  /** The options that an alias stands for; null unless an alias has led here. */
  implied: readonly string[] | null = null;
  declared: Command | undefined;
  /** The number of operands before the program; -1 if the command has no program among its arguments. */
  programAt = -1;
  /** Whether every word is an operand, because the command has its own syntax. */
  isVerbatim = false;
  separatorAt: number | null = null;
  unknown: readonly string[] = [];

  override createCommand(name?: string): Parser {
    return new Parser(name);
  }

  override parseOptions(words: string[]): ParseOptionsResult {
    const result = this.isVerbatim
      ? { operands: words, unknown: words.some((word) => /^--?h(?:elp)?$/.test(word)) ? ["--help"] : [] }
      : this.parseUpToProgram(words, []);
    this.unknown = result.unknown;
    return result;
  }

  /** `passThroughOptions` stops at the first operand, but options may also stand between a lock's name and its program. */
  private parseUpToProgram(words: string[], before: readonly string[]): ParseOptionsResult {
    const { operands, unknown } = super.parseOptions(words);
    const [first, ...rest] = operands;
    // Without words, the operands have come from the parent, which has read the `--`.
    if (words.length === 0 || words.at(-operands.length - 1) === "--") this.separatorAt = before.length;
    else if (first !== undefined && before.length < this.programAt)
      return this.parseUpToProgram(rest, [...before, first]);
    return { operands: [...before, ...operands], unknown };
  }
}

interface Collection {
  readonly texts: Map<string, readonly string[]>;
  /** Whether an option with a `loneText` may stand without its value. */
  readonly allowsLone: boolean;
}

function read(argv: readonly string[], table: readonly Command[], { allowsLone }: { allowsLone: boolean }): Reading {
  const texts = new Map<string, readonly string[]>();
  const typed: string[] = [];
  let current = newRoot();
  // Building the whole tree takes longer than a request, so a parser is completed only when the line reaches it. If its
  // first word names a subcommand, it needs nothing else.
  const enter = (parser: Parser, firstWord: string | undefined): void => {
    current = parser;
    const routes = routesAfter(parser, argv, table);
    const direct = routes.find(({ name }) => name === firstWord);
    if (direct !== undefined) addSubcommands(parser, [direct], table);
    else {
      addOptions(parser, parser.declared?.options ?? {}, { texts, allowsLone });
      if (parser.implied !== null) parser.parseOptions([...parser.implied]);
      addArguments(parser);
      if (table.length > 0 && parser.registeredArguments.length === 0)
        addSubcommands(parser, [...routes, ...aliasesAfter(parser.path, argv)], table);
    }
    parser.isVerbatim = parser.declared?.hasOwnParser === true && argv[0] === parser.name();
    parser.enablePositionalOptions().helpCommand(false);
    parser.hook("preSubcommand", (_, subcommand) => {
      typed.push(subcommand.name());
      if (subcommand instanceof Parser) enter(subcommand, parser.args[1]);
    });
  };
  let stop: Stop | null = null;
  try {
    enter(current, argv[0]);
    current.parse(argv, { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    stop = stopOf(error, current);
  }
  const { path, implied, declared: command, unknown, separatorAt, args } = current;
  const operands = args.slice(0, args.length - unknown.length);
  const alias = implied === null ? null : { typed, implied };
  const literalCount = argv.includes("--") ? argv.length - argv.indexOf("--") - 1 : 0;
  const reading = { path, alias, command, operands, unknown, texts, separatorAt, literalCount, stop };
  return { ...reading, stop: misreadingOf(argv, reading) ?? stop };
}

/** A parser that prints nothing, throws instead of exiting, and never touches `process.stdout`, which is slow to load. */
function newRoot(): Parser {
  return new Parser("proa")
    .exitOverride()
    .configureHelp({ formatHelp: () => "" })
    .configureOutput({
      writeOut: () => undefined,
      writeErr: () => undefined,
      getOutHelpWidth: () => 80,
      getErrHelpWidth: () => 80,
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    });
}

/** Each parser has the global options too. Otherwise the root would take `-v` out of `--message '-v2 config'`. */
function addOptions(parser: Parser, options: OptionSpecs, { texts, allowsLone }: Collection): void {
  for (const [name, spec] of Object.entries({ ...globalOptions, ...options })) {
    const mayBeLone = allowsLone && spec.loneText !== undefined;
    const option = new Option(optionFlags(name, mayBeLone ? { ...spec, valueOptional: true } : spec));
    option.negate = false; // commander would let the last of --atomic and --no-atomic win
    const collect = (text: string) => texts.set(name, [...(texts.get(name) ?? []), text]);
    parser.addOption(option.preset(spec.loneText ?? "").argParser(collect));
  }
}

function addArguments(parser: Parser): void {
  if (parser.path[0] === "help") parser.argument("[words...]");
  if (parser.declared === undefined) return;
  const { args, programIn = "" } = parser.declared;
  for (const [name, { arity }] of Object.entries(args)) {
    const title = kebabCase(name);
    parser.argument(arity === "required" ? `<${title}>` : arity === "optional" ? `[${title}]` : `[${title}...]`);
  }
  parser.programAt = Object.keys(args).indexOf(programIn);
  parser.passThroughOptions(parser.programAt !== -1);
  parser.action(() => undefined); // `proa demo` runs although it has subcommands
}

/** Proa's own words that may follow those of `parser`. */
function routesAfter(parser: Parser, argv: readonly string[], table: readonly Command[]): readonly Route[] {
  const depth = parser.path.length;
  const routes: Route[] = [];
  if (parser.name() === "snapshot" && namesSnapshotFile(argv))
    routes.push({ name: "status", path: ["backup", "info"] });
  for (const { path } of table) {
    const [group, verb = ""] = path;
    const name = path[depth];
    if (name === undefined || parser.path.some((word, at) => path[at] !== word)) continue;
    routes.push({ name, path: path.slice(0, depth + 1) });
    if (depth === 0 && group === "kv" && shortForms.includes(verb)) routes.push({ name: verb, path });
  }
  const takesHelp = routes.length > 0 && parser.declared === undefined;
  return takesHelp ? [...routes, { name: "help", path: ["help", ...parser.path] }] : routes;
}

/** The first route of a name counts, so an alias never hides a command. */
function addSubcommands(parser: Parser, routes: readonly Route[], table: readonly Command[]): void {
  for (const { name, path, implied } of routes) {
    if (parser.commands.some((each) => each.name() === name)) continue;
    const subcommand = parser.createCommand(name).copyInheritedSettings(parser);
    subcommand.path = path;
    subcommand.implied = implied ?? parser.implied;
    subcommand.declared = table.find((each) => each.path.join(" ") === path.join(" "));
    parser.addCommand(subcommand, { hidden: implied !== undefined });
  }
}

/** etcdctl's `snapshot status FILE` describes a file. Without a file, the words ask for the status of the schedule. */
function namesSnapshotFile(argv: readonly string[]): boolean {
  const { operands, unknown } = readLine(argv, []);
  return [...operands, ...unknown.filter((word) => !/^-./.test(word))].length > 2;
}

/** Commander gives its suggestions only in the message. The rest of such a message quotes a word that may be a secret. */
function stopOf({ code, message }: CommanderError, { args, unknown, commands }: Parser): Stop {
  const similar = /\n\(Did you mean (?:one of )?(.+)\?\)$/.exec(message)?.[1]?.split(", ") ?? [];
  switch (code) {
    case "commander.helpDisplayed":
      return { kind: "help" };
    case "commander.help":
      return { kind: "missingVerb" };
    case "commander.missingArgument":
    case "commander.optionMissingArgument":
      return { kind: "incomplete", text: message.replace("error: ", "") };
    case "commander.unknownOption":
      return { kind: "unknownOption", word: unknown[0] ?? "", similar };
    default:
      return commands.length > 0 ? { kind: "unknownCommand", word: args[0] ?? "", similar } : { kind: "excessOperand" };
  }
}

/** Finds what commander accepts, but the user cannot have meant. */
function misreadingOf(argv: readonly string[], { command, operands, texts }: Reading): Stop | null {
  for (const [name, values] of texts) {
    const specs: OptionSpecs = { ...globalOptions, ...command?.options };
    const short = specs[name]?.short ?? null;
    const heads = [`--${kebabCase(name)}=`, ...(short === null ? [] : [`-${short}`])];
    const isOwnWord = (text: string) => argv.includes(text) && !heads.some((head) => argv.includes(head + text));
    if (values.some((text) => isOwnWord(text) && (text === "--" || isOption(text, command?.options))))
      return { kind: "optionAsValue", name };
  }
  const count = (words: readonly string[], word: string): number => words.filter((each) => each === word).length;
  const isSplit = (word: string): boolean => /^-[.\d]/.test(word) && count(operands, word) > count(argv, word);
  return operands.some(isSplit) ? { kind: "flagBeforeNumber" } : null;
}

/**
 * Parses a command line against the table of commands. This is the only file that uses commander, and only to split
 * options and arguments into strings. Their meaning and all output come from the table and from help.ts.
 */
import { Argument, Command as Parser, Option } from "@commander-js/extra-typings";
import type { CommanderError, CommandUnknownOpts } from "@commander-js/extra-typings";
import { resolveAliases } from "./aliases.ts";
import { InvalidValueError, kebabCase } from "./command.ts";
import type { ArgumentSpecs, Command, Input, OptionSpecs } from "./command.ts";
import type { CommandOutline, OptionOutline } from "../context.ts";
import { globalOptions, type GlobalInput } from "./global_options.ts";
import { markBarePrefix } from "./key_prefix.ts";
import { adviceFor, correctedCommand, correctionOf, equivalentCommand, translateOptions } from "./synonyms.ts";
import { usageError } from "./usage_error.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** What a command line asks for. */
export type Invocation =
  | {
      readonly kind: "run";
      readonly command: Command;
      readonly input: Input<ArgumentSpecs, OptionSpecs>;
      readonly globals: GlobalInput;
      /** One message for each option of which only the last value is used. */
      readonly warnings: readonly string[];
    }
  /** Help for `path`: a command, a group, or the overview if it is empty. The path may not exist. */
  | { readonly kind: "help"; readonly path: readonly string[] }
  | { readonly kind: "version"; readonly globals: GlobalInput }
  /** A group was given without a subcommand. */
  | { readonly kind: "missingVerb"; readonly path: readonly string[] };

/** Parses the arguments (without the program name). Throws USAGE, with a suggestion if a similar command exists. */
export function parseCommandLine(typedArgv: readonly string[], table: readonly Command[]): Invocation {
  const argv = resolveAliases(typedArgv, table);
  const decisions: (() => Invocation)[] = [];
  const root = buildParser(routesFor(argv, table.flatMap(routesTo)), (decision) => decisions.push(decision));
  try {
    root.parse(passthroughArgs(argv, table) ?? markBarePrefix(argv), { from: "user" });
  } catch (error) {
    if (!(error instanceof ParserExit)) throw error;
    const accepts = (line: readonly string[]): boolean => isAccepted(line, table);
    decisions.push(() =>
      invocationOfExit(error, {
        words: (typed) => equivalentCommand(argv, typed, accepts),
        options: () => translateOptions(argv, accepts),
        typo: (typed, meant) => correctedCommand(argv, { typed, meant }, accepts),
      }),
    );
  }
  const [decision] = decisions;
  if (root.getOptionValue("version") !== undefined) return { kind: "version", globals: readGlobals(root) };
  assert(decision !== undefined, "commander neither ran an action nor refused");
  return decision();
}

/** The words for commander if the command parses its own flags; otherwise null. */
function passthroughArgs(
  [name = "", ...words]: readonly string[],
  table: readonly Command[],
): readonly string[] | null {
  if (!table.some(({ path, hasOwnParser }) => hasOwnParser === true && path[0] === name)) return null;
  return words.some((word) => /^--?h(?:elp)?$/.test(word)) ? [name, "--help"] : [name, "--", ...words];
}

function isAccepted(argv: readonly string[], table: readonly Command[]): boolean {
  try {
    return parseCommandLine(argv, table).kind !== "missingVerb";
  } catch (error) {
    if (error instanceof ProaError) return false;
    throw error;
  }
}

/** Words that lead to a command. */
interface Route {
  readonly words: readonly string[];
  readonly command: Command;
}

/** The subcommands of `proa kv` that may be typed without `kv`. */
export const shortForms: readonly string[] = ["get", "put", "del", "ls", "watch"];

function routesTo(command: Command): readonly Route[] {
  const [group, subcommand = ""] = command.path;
  const fullRoute = { words: command.path, command };
  return group === "kv" && shortForms.includes(subcommand)
    ? [fullRoute, { words: [subcommand], command }]
    : [fullRoute];
}

/**
 * The routes that match the first words of `argv`, or all if none does. Building the full parser takes longer than many
 * commands.
 */
function routesFor([group, subcommand]: readonly string[], routes: readonly Route[]): readonly Route[] {
  const groupRoutes = routes.filter(({ words }) => words[0] === group);
  if (groupRoutes.length === 0) return routes;
  if (!groupRoutes.some(({ words }) => words[1] === subcommand)) return groupRoutes;
  return groupRoutes.filter(({ words }) => words.length === 1 || words[1] === subcommand);
}

/** The words that name what `path` means: `kv get` for `get`, and `backup` for the alias `snapshot`. */
export function fullPath(path: readonly string[], table: readonly CommandOutline[]): readonly string[] {
  if (path.length === 1 && shortForms.includes(path[0] ?? "")) return ["kv", ...path];
  return resolveAliases(path, table).filter((word) => !word.startsWith("--"));
}

/** Builds the parser for the routes. It calls `decide` with the parsed request. */
function buildParser(routes: readonly Route[], decide: (decision: () => Invocation) => void): CommandUnknownOpts {
  const root = newParser([]);
  addOptions(root, globalOptions);
  for (const { words, command } of routes) {
    const parser = newParser(command.path);
    addArguments(parser, command.args);
    addOptions(parser, command.options);
    const group = groupOf(root, words);
    parser.action(() => {
      if (group !== root) inheritGroupOptions(group, parser, command.path);
      shareOptions(root, parser);
      decide(() => {
        const input = readInput(command, parser);
        return {
          kind: "run",
          command,
          input,
          globals: readGlobals(root),
          warnings: checkRepeats(command, parser, input),
        };
      });
    });
    group.addCommand(parser);
  }
  const help = newParser(["help"]).argument("[words...]");
  help.action(() => decide(() => ({ kind: "help", path: help.args })));
  root.addCommand(help);
  return root;
}

/** Thrown in place of commander's exit, for help or for a usage error. */
class ParserExit extends Error {
  readonly path: readonly string[];
  readonly parser: CommandUnknownOpts;
  readonly reason: CommanderError;

  constructor(at: { readonly path: readonly string[]; readonly parser: CommandUnknownOpts }, reason: CommanderError) {
    super(reason.message);
    this.path = at.path;
    this.parser = at.parser;
    this.reason = reason;
  }
}

/** A parser for the words of `path` that prints nothing and throws {@link ParserExit} instead of exiting. */
function newParser(path: readonly string[]): CommandUnknownOpts {
  const parser: CommandUnknownOpts = new Parser(path.at(-1) ?? "proa");
  return parser
    .helpCommand(false)
    .configureHelp({ formatHelp: () => "" })
    .configureOutput(silentOutput)
    .exitOverride((reason) => {
      throw new ParserExit({ path, parser }, reason);
    });
}

/** Replaces every function of commander that writes, or that touches `process.stdout`, which is slow to load. */
const silentOutput = {
  writeOut: () => undefined,
  writeErr: () => undefined,
  getOutHelpWidth: () => 80,
  getErrHelpWidth: () => 80,
  getOutHasColors: () => false,
  getErrHasColors: () => false,
};

/** The parser of a command's group, created on first use. */
function groupOf(root: CommandUnknownOpts, path: readonly string[]): CommandUnknownOpts {
  const [group] = path;
  if (group === undefined || path.length === 1) return root;
  const known = root.commands.find((parser) => parser.name() === group);
  if (known !== undefined) return known;
  const parser = newParser([group]);
  root.addCommand(parser);
  return parser;
}

/**
 * A parent command, such as `demo` for `demo up`, consumes its own options anywhere on the line. Passes on those that
 * `subcommand` also has, and rejects the others, so that none is ignored.
 */
function inheritGroupOptions(group: CommandUnknownOpts, subcommand: CommandUnknownOpts, path: readonly string[]): void {
  for (const groupOption of group.options) {
    const name = groupOption.attributeName();
    const texts: unknown = group.getOptionValue(name);
    if (texts === undefined) continue;
    if (subcommand.options.some((own) => own.attributeName() === name)) {
      subcommand.setOptionValue(name, texts);
      continue;
    }
    throw new ProaError(
      "USAGE",
      `Cannot read the command line: unknown option '${groupOption.long ?? groupOption.flags}'`,
      {
        hint: `see ${helpCommand(path)}`,
      },
    );
  }
}

/** Global options are consumed anywhere on the line. A command with an option of the same name gets the value too. */
function shareOptions(root: CommandUnknownOpts, parser: CommandUnknownOpts): void {
  for (const name of parser.options.map((own) => own.attributeName())) {
    const texts: unknown = root.getOptionValue(name);
    if (texts !== undefined) parser.setOptionValue(name, texts);
  }
}

function addArguments(parser: CommandUnknownOpts, specs: ArgumentSpecs): void {
  for (const [name, { arity }] of Object.entries(specs)) {
    const title = kebabCase(name);
    parser.addArgument(
      new Argument(arity === "required" ? `<${title}>` : arity === "optional" ? `[${title}]` : `[${title}...]`),
    );
  }
}

/** Every option collects the texts it was given, in order; a flag collects an empty text each time. */
function addOptions(parser: CommandUnknownOpts, specs: OptionSpecs): void {
  for (const [name, spec] of Object.entries(specs)) {
    const collect = (text: string, before: readonly string[] | undefined): readonly string[] => [
      ...(before ?? []),
      text,
    ];
    const option = new Option(optionFlags(name, spec)).preset("").argParser(collect);
    option.negate = false; // --no-ui is a flag like others, not the opposite of one
    parser.addOption(option);
  }
}

/** `-q, --quiet` or `--if-rev <revision>`: how an option is written, for commander and in help. */
export function optionFlags(name: string, spec: OptionOutline): string {
  const short = spec.short === null ? "" : `-${spec.short}, `;
  const value =
    spec.placeholder === null ? "" : spec.valueOptional ? ` [${spec.placeholder}]` : ` <${spec.placeholder}>`;
  return `${short}--${kebabCase(name)}${value}`;
}

/** `translate` translates the words and options of another program into a proa command line. */
function invocationOfExit(
  { path, parser, reason }: ParserExit,
  translate: {
    words(typed: readonly string[]): string | null;
    options(): string | null;
    typo(typed: string, meant: string): string | null;
  },
): Invocation {
  if (reason.code === "commander.helpDisplayed") return { kind: "help", path };
  if (reason.code === "commander.help") return { kind: "missingVerb", path };
  const [message = "", suggestion] = reason.message.replace(/^error: /, "").split("\n");
  const errorText = reason.code === "commander.excessArguments" ? excessArgumentError(parser) : message;
  const typed = [...path, ...parser.args.filter((word) => !word.startsWith("-"))];
  const isOption = reason.code === "commander.unknownOption";
  const isCommand = errorText.startsWith("unknown command");
  const unknown = /'(.*)'$/.exec(errorText)?.[1] ?? "";
  const guess = /^\(Did you mean (.+)\?\)$/.exec(suggestion ?? "")?.[1];
  const similar = correctionOf(unknown, guess, isCommand && path.length === 0);
  const advice = isCommand ? adviceFor(typed) : null;
  if (advice !== null) throw new ProaError("USAGE", `Cannot read the command line: ${errorText}`, { hint: advice });
  const command = parser.commands.length > 0 ? translate.words(typed) : null;
  const line = command ?? (isOption ? translate.options() : null);
  const corrected = similar === undefined ? null : translate.typo(unknown, similar);
  const next = corrected === null ? `See ${helpCommand(path)}` : `Then run: ${corrected}`;
  const helpHint = similar === undefined ? `see ${helpCommand(path)}` : `did you mean ${similar}? ${next}`;
  throw new ProaError("USAGE", `Cannot read the command line: ${errorText}`, {
    hint: line === null ? helpHint : `${line.startsWith("proa help ") ? "see" : "the equivalent command is:"} ${line}`,
  });
}

/** The error for surplus words. If the command has subcommands, the first word is an unknown subcommand. */
function excessArgumentError(parser: CommandUnknownOpts): string {
  const { args, commands, registeredArguments } = parser;
  const excess = args[registeredArguments.length] ?? "";
  return commands.length > 0 ? `unknown command '${excess}'` : `unexpected argument '${excess}'`;
}

/** The command that explains `path`. */
export function helpCommand(path: readonly string[]): string {
  return ["proa help", ...path].join(" ");
}

function readInput(command: Command, parser: CommandUnknownOpts): Input<ArgumentSpecs, OptionSpecs> {
  const { path, options } = command;
  const args: Record<string, unknown> = {};
  Object.entries(command.args).forEach(([name, spec], at) => {
    const typed = parser.args.slice(at, spec.arity === "rest" ? undefined : at + 1);
    args[name] = readValue({ path, label: `<${kebabCase(name)}>`, typed }, (texts) => spec.read(texts));
  });
  return { args, options: readOptions({ path, specs: options }, parser) };
}

/** Applies each option's `onRepeat` rule, and returns the warnings. Global options override each other silently. */
function checkRepeats(
  { path, options }: Command,
  parser: CommandUnknownOpts,
  input: Input<ArgumentSpecs, OptionSpecs>,
): readonly string[] {
  return Object.entries(options).flatMap(([name, spec]) => {
    if (new Set(textsOf(parser, name)).size < 2) return [];
    const rule = spec.onRepeat ?? (Array.isArray(input.options[name]) ? "warn" : null);
    const errorText = `--${kebabCase(name)} was given more than once`;
    if (rule === "reject") throw usageError(path.join(" "), errorText, "run the command once for each value");
    return rule === "warn" ? [`${errorText}; only the last value is used`] : [];
  });
}

function textsOf(parser: CommandUnknownOpts, name: string): readonly string[] {
  const collected: unknown = parser.getOptionValue(name);
  return Array.isArray(collected) ? collected.map(String) : [];
}

function readGlobals(root: CommandUnknownOpts): GlobalInput {
  return readOptions({ path: [], specs: globalOptions }, root);
}

function readOptions<O extends OptionSpecs>(
  { path, specs }: { readonly path: readonly string[]; readonly specs: O },
  parser: CommandUnknownOpts,
): Input<ArgumentSpecs, O>["options"] {
  const values = Object.entries(specs).map(([name, spec]) => {
    const typed = textsOf(parser, name);
    const source = { path, label: `--${kebabCase(name)}`, typed, isAccumulated: spec.onRepeat === "accumulate" };
    return [name, readValue(source, (texts) => spec.read(texts))];
  });
  return Object.fromEntries(values) as Input<ArgumentSpecs, O>["options"]; // each value comes from the spec of its name
}

function readValue<T>(
  source: {
    readonly path: readonly string[];
    readonly label: string;
    readonly typed: readonly string[];
    readonly isAccumulated?: boolean;
  },
  read: (texts: readonly string[]) => T,
): T {
  try {
    return read(source.typed);
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error;
    const shown = source.isAccumulated === true ? source.typed : source.typed.slice(-1);
    const values = shown.map((text) => JSON.stringify(text)).join(", ");
    throw new ProaError("USAGE", `Cannot use ${source.label} ${values}: ${error.message}`, {
      hint: `see ${helpCommand(source.path)}`,
    });
  }
}

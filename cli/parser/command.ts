/**
 * A command is a value in a table, from which the parser, help, manual and completions are derived. This file does not
 * depend on the parser. The type of a command's input is inferred from its specs.
 */
import { assert } from "../../src/lib/assert.ts";
import type { ErrorCode, ProaError } from "../../src/lib/errors.ts";
import { InvalidValueError, type Parse } from "../../src/lib/text/value_parsers.ts";

export { InvalidValueError, type Parse };

/** The declaration of one command. cli/commands/implementations.ts names the function that runs it. */
export interface Command<
  A extends ArgumentSpecs = ArgumentSpecs,
  O extends OptionSpecs = OptionSpecs,
  P extends readonly string[] = readonly string[],
> {
  /** The words that name it after `proa`, such as `["kv", "put"]`. */
  readonly path: P;
  /** One line for lists of commands, without a full stop. */
  readonly summary: string;
  /** Whole sentences for its own help page, where the summary does not say everything. */
  readonly description?: string;
  /** In the order in which they are typed. The name of a property is the name of the argument. */
  readonly args: A;
  /** The property `ifRev` is the option `--if-rev`. */
  readonly options: O;
  /** For a command with many options: their names by the title of a section. Only the first precedes the examples. */
  readonly optionGroups?: Readonly<Record<string, readonly string[]>>;
  readonly examples: readonly Example[];
  /**
   * How `--timeout` applies, if not as usual. `step`: it limits a part that the description names. `served`: it limits
   * the whole command, but PROA_TIMEOUT, which is meant for clients, is ignored. `own`: it limits the whole command, which
   * ends by itself at that time once it has its credentials.
   */
  readonly timeLimit?: "step" | "served" | "own";
  /** Whether the command operates on the space in `--space` or PROA_SPACE. Other commands reject that option. */
  readonly inSpace?: true;
  /**
   * The argument or option that holds a program to start. The program gets the exact bytes of its words, and inherits the
   * descriptors and ignored signals of this process.
   */
  readonly programIn?: string;
  /** Whether everything after its name, except a request for help, is passed on as arguments. */
  readonly hasOwnParser?: true;
  /**
   * Whether the command is a client of the cluster that the global options select, which is the default. Other commands
   * work on local files or start their own nodes, and ignore the current context.
   */
  readonly connects?: Trait;
  /** The connection options that the command reads although it does not connect. The parser rejects the others. */
  readonly readsConnection?: readonly ConnectionOption[];
  /** Whether the command prompts for a missing password of `--user`. Default: whether it `connects`. */
  readonly asksPassword?: Trait;
  /** Whether the process becomes a node, which has its own certificates and uses credentials only to join. */
  readonly runsNode?: true;
  /** Whether a node may move to another address while the command runs. The time limit `step` implies this. */
  readonly runsLong?: Trait;
  /** Whether the command serves requests or renews a lease, and so must not wait for the readers of its output. */
  readonly queuesOutput?: Trait;
  /**
   * Whether the command is a listing or a watch, which ends with 0 as soon as the reader of stdout closes the pipe. A command
   * that has a verdict or more to write after its first output must not set it.
   */
  readonly endsWithReader?: Trait;
  /** Whether a missing context is no error, because the node for which the command waits may still save it. */
  readonly waitsForContext?: true;
  /** The errors that answer a question or a condition with no. `--quiet` reports them only by the exit status. */
  readonly negativeAnswers?: readonly ErrorCode[] | ((error: ProaError) => boolean);
  /** Whether the command changes nothing. A hint may then suggest it without `--cluster-id`. */
  readonly readsOnly?: true;
  /** Whether the command reads keys and then writes them, so that a suggested grant must allow both. */
  readonly readsThenWrites?: true;
  /** Whether the command sends a request for each of many keys, so that a suggested grant must cover their prefix. */
  readonly writesManyKeys?: true;
  /** Whether the command manages users or roles. After a denial, a hint suggests it for an administrator to run. */
  readonly managesAccess?: true;
  /** What the shell completes for a placeholder such as `id`, whose meaning depends on the command. Null: nothing. */
  readonly completes?: Readonly<Record<string, "leases" | "nodes" | "spaces" | null>>;
}

/** The global options that select a cluster, or authenticate to it. */
export const connectionOptions = ["endpoints", "context", "clusterId", "ca", "cert", "key", "user"] as const;
export type ConnectionOption = (typeof connectionOptions)[number];

/** A property of a command that may depend on its parsed arguments and options. */
export type Trait = boolean | ((request: Readonly<Record<string, unknown>>) => boolean);

export interface Example {
  /** A line to type, or several. */
  readonly command: string;
  /** What it does, in a few words. */
  readonly description: string;
}

export type ArgumentSpecs = Readonly<Record<string, ArgumentSpec>>;
export type OptionSpecs = Readonly<Record<string, OptionSpec>>;

/** The parsed arguments and options, typed by their specs. */
export interface Input<A extends ArgumentSpecs, O extends OptionSpecs> {
  readonly args: { readonly [K in keyof A]: A[K] extends ArgumentSpec<infer T> ? T : never };
  readonly options: { readonly [K in keyof O]: O[K] extends OptionSpec<infer T> ? T : never };
}

/** Parses `text`. If it is not a value, throws the error that `errorOf` makes of the reason. */
export function parseOrThrow<T>(text: string, parse: Parse<T>, errorOf: (reason: string) => Error): T {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error;
    throw errorOf(error.message);
  }
}

export interface ArgumentSpec<T = unknown> {
  readonly description: string;
  readonly arity: "required" | "optional" | "rest";
  /** The allowed values, if there are only a few. */
  readonly words: readonly string[];
  /** The value of what was typed: one text, none, or any number, as `arity` says. `isLiteral`: it follows `--`. */
  read(texts: readonly string[], isLiteral?: boolean): T;
}

export interface OptionSpec<T = unknown> {
  readonly description: string;
  /** One letter, or null. */
  readonly short: string | null;
  /** The name of its value in help; null for a flag. */
  readonly placeholder: string | null;
  /** Whether the value may be left out. */
  readonly valueOptional: boolean;
  /** Set if the option may also stand alone, although help shows a value. `read` then receives this text. */
  readonly loneText?: string;
  /** The description of the default in the help; null for none. */
  readonly defaultText: string | null;
  /** The allowed values, if there are only a few. */
  readonly words: readonly string[];
  /** Set if `read` uses all values of a repeated option. Otherwise the parser rejects different values. */
  readonly accumulates?: true;
  /** Receives one text per occurrence of the option; an empty text for an omitted value. */
  read(texts: readonly string[]): T;
}

type NoSpecs = Record<never, never>;

/** Keeps the types of a command's specs, so that its implementation is typed by them. Omitted specs are empty. */
export function command<
  const P extends readonly string[],
  const A extends ArgumentSpecs = NoSpecs,
  const O extends OptionSpecs = NoSpecs,
>(spec: Omit<Command<A, O, P>, "args" | "options"> & { readonly args?: A; readonly options?: O }): Command<A, O, P> {
  return { args: {} as A, options: {} as O, ...spec };
}

/** The traits of one call of a command, with their defaults. Without `input`, no argument or option is given. */
export function traitsOf(declared: Command, input?: Input<ArgumentSpecs, OptionSpecs>) {
  const holds = (trait: Trait): boolean =>
    typeof trait === "boolean" ? trait : trait({ ...input?.args, ...input?.options });
  const connects = holds(declared.connects ?? true);
  return {
    connects,
    asksPassword: holds(declared.asksPassword ?? connects),
    queuesOutput: holds(declared.queuesOutput ?? false),
    endsWithReader: holds(declared.endsWithReader ?? false),
    runsLong: holds(declared.runsLong ?? declared.timeLimit === "step"),
  };
}

/** An argument that must be given. */
export function required<T>(parse: Parse<T>, description: string): ArgumentSpec<T> {
  return { description, arity: "required", words: parse.words ?? [], read: (texts) => parse(only(texts)) };
}

/** A value, or where to read it. */
export type ValueSource =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "file"; readonly path: string }
  | { readonly kind: "stdin" };

/** A required argument that is `-` for stdin, `@FILE`, or the value itself. After `--`, only `-` is special, as for `cat`. */
export function valueSource(description: string): ArgumentSpec<ValueSource> {
  const read = (texts: readonly string[], isLiteral = false): ValueSource => {
    const text = only(texts);
    if (text === "-") return { kind: "stdin" };
    return !isLiteral && text.startsWith("@") ? { kind: "file", path: text.slice(1) } : { kind: "text", text };
  };
  return { description, arity: "required", words: [], read };
}

/** An argument that may be left out; then it is undefined. */
export function optional<T>(parse: Parse<T>, description: string): ArgumentSpec<T | undefined> {
  return {
    description,
    arity: "optional",
    words: parse.words ?? [],
    read: (texts) => (texts.length === 0 ? undefined : parse(only(texts))),
  };
}

/** All arguments that remain. */
export function rest<T>(parse: Parse<T>, description: string): ArgumentSpec<readonly T[]> {
  return { description, arity: "rest", words: parse.words ?? [], read: (texts) => texts.map((text) => parse(text)) };
}

/** An option without a value: true when given. */
export function flag(description: string, short: string | null = null): OptionSpec<boolean> {
  return {
    description,
    short,
    placeholder: null,
    valueOptional: false,
    defaultText: null,
    words: [],
    read: (texts) => texts.length > 0,
  };
}

/** The option `--yes` of a command that asks for confirmation. */
export const yesFlag = flag("do not ask for confirmation", "y");

interface OptionDetail {
  readonly short?: string | null;
  /** The description of the default in the help. */
  readonly defaultText?: string;
}

/** An option with a value; undefined when left out. The values of a repeated list accumulate. */
export function option<T>(
  placeholder: string,
  parse: Parse<T>,
  description: string,
  detail: OptionDetail = {},
): OptionSpec<T | undefined> {
  return {
    description,
    short: detail.short ?? null,
    placeholder,
    valueOptional: false,
    defaultText: detail.defaultText ?? null,
    words: parse.words ?? [],
    ...(parse.separator !== undefined && { accumulates: true }),
    read: (texts) => {
      const last = texts.at(-1);
      return last === undefined ? undefined : parse(parse.separator === undefined ? last : texts.join(parse.separator));
    },
  };
}

/** An option that may be repeated. Its values keep their order. */
export function repeatable<T>(
  placeholder: string,
  parse: Parse<T>,
  description: string,
  detail: OptionDetail = {},
): OptionSpec<readonly T[]> {
  const spec = option(placeholder, parse, description, detail);
  return { ...spec, accumulates: true, read: (texts) => texts.map((text) => parse(text)) };
}

/** An option with a value, whose default is written as the user would write it. */
export function optionOr<T>(
  placeholder: string,
  parse: Parse<T>,
  defaultText: string,
  description: string,
  short: string | null = null,
): OptionSpec<T> {
  const spec = option(placeholder, parse, description, { short, defaultText });
  return { ...spec, read: (texts) => parse(texts.at(-1) ?? defaultText) };
}

/** An option whose value may be left out, and is then `bareText`; undefined when the option is not given at all. */
export function optionWithBare<T>(
  placeholder: string,
  parse: Parse<T>,
  bareText: string,
  description: string,
): OptionSpec<T | undefined> {
  const spec = option(placeholder, parse, description);
  return { ...spec, valueOptional: true, read: (texts) => spec.read(texts.map((text) => text || bareText)) };
}

/** `ifRev` as it is typed: `if-rev`. */
export function kebabCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function only(texts: readonly string[]): string {
  const text = texts[0];
  assert(text !== undefined && texts.length === 1, "the parser gives one text for one argument");
  return text;
}

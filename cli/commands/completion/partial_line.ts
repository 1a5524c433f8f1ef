/** Parses an incomplete command line: its command, its options, and what its last word must be. */
import { type Command, kebabCase, type OptionSpec, type OptionSpecs } from "../../parser/command.ts";
import { fullPath } from "../../parser/command_line.ts";
import { globalOptions } from "../../parser/global_options.ts";

/** An argument or option that takes a value. */
export interface ValueSlot {
  /** The name of the argument or option, in the code. */
  readonly name: string;
  /** What help calls the value. */
  readonly title: string;
  readonly words: readonly string[];
}

export interface PartialLine {
  /** The words that name the command, as far as they are typed. */
  readonly path: readonly string[];
  /** Null unless `path` is a whole command. */
  readonly command: Command | null;
  /** The argument or option that the last word can be a value of, or null. */
  readonly slot: ValueSlot | null;
  /** Whether the preceding option requires the last word as its value. */
  readonly isOptionValue: boolean;
  /** Whether arguments were typed, after which no word can name a subcommand. */
  readonly hasArguments: boolean;
  /** Whether options may still come: no `--` was typed. */
  readonly takesOptions: boolean;
  /** The values of the options that were typed, by their names in the code. */
  readonly options: ReadonlyMap<string, readonly string[]>;
}

/** Reads the words before the last one; the first is the one after `proa`. */
export function parsePartialLine(words: readonly string[], table: readonly Command[]): PartialLine {
  let path: readonly string[] = [];
  let takesOptions = true;
  let pendingOption: [name: string, option: OptionSpec] | null = null;
  const positionals: string[] = [];
  const options = new Map<string, string[]>();
  const addOption = (name: string, value: string): void =>
    void options.set(name, [...(options.get(name) ?? []), value]);
  for (const word of words) {
    if (pendingOption !== null) {
      addOption(pendingOption[0], word);
      pendingOption = null;
    } else if (takesOptions && word === "--") takesOptions = false;
    else if (takesOptions && /^-./.test(word)) {
      const { name, value, option } = readOption(word, optionsOf(path, table));
      if (option === null) continue;
      if (value !== null || option.placeholder === null || option.valueOptional) addOption(name, value ?? "");
      else pendingOption = [name, option];
    } else {
      const longer = fullPath([...path, word], table);
      if (positionals.length === 0 && (isCommandPrefix(longer, table) || path[0] === "help")) path = longer;
      else positionals.push(word);
    }
  }
  const command = table.find((each) => isSamePath(each.path, path)) ?? null;
  const slot =
    pendingOption !== null
      ? { name: pendingOption[0], title: pendingOption[1].placeholder ?? "", words: pendingOption[1].words }
      : slotOfArgument(command, positionals.length);
  return {
    path,
    command,
    slot,
    isOptionValue: pendingOption !== null,
    hasArguments: positionals.length > 0,
    takesOptions,
    options,
  };
}

/** All options that a command of this path takes, the global ones too. */
export function optionsOf(path: readonly string[], table: readonly Command[]): OptionSpecs {
  return { ...table.find((each) => isSamePath(each.path, path))?.options, ...globalOptions };
}

/** Splits `--name=value`, `--name`, `-n` or `-nvalue`. `option` is null for an unknown name. */
export function readOption(
  word: string,
  known: OptionSpecs,
): { readonly name: string; readonly value: string | null; readonly option: OptionSpec | null } {
  const [, long, value = null] = /^--([^=]+)(?:=([^]*))?$/.exec(word) ?? [];
  const found = Object.entries(known).find(([name, { short }]) =>
    long === undefined ? short === word[1] : kebabCase(name) === long,
  );
  if (found === undefined) return { name: "", value, option: null };
  const [name, option] = found;
  return { name, value: long === undefined && word.length > 2 ? word.slice(2) : value, option };
}

function slotOfArgument(command: Command | null, at: number): ValueSlot | null {
  const args = Object.entries(command?.args ?? {});
  const last = args.at(-1);
  const found = args[at] ?? (last?.[1].arity === "rest" ? last : undefined);
  return found === undefined ? null : { name: found[0], title: kebabCase(found[0]), words: found[1].words };
}

function isCommandPrefix(path: readonly string[], table: readonly Command[]): boolean {
  return path[0] === "help" || table.some((each) => path.every((word, at) => each.path[at] === word));
}

function isSamePath(one: readonly string[], other: readonly string[]): boolean {
  return one.join(" ") === other.join(" ");
}

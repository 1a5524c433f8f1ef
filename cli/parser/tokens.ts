/** Groups the words of a command line into operands and options, for the checks that commander lacks. */
import { kebabCase, type OptionSpecs } from "./command.ts";
import { markBarePrefix } from "./key_prefix.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** An operand, `--`, an option of proa with its value, or an unknown option. */
export interface Token {
  readonly kind: "operand" | "separator" | "option" | "unknown";
  /** The option without its value, which may be a secret. */
  readonly name: string;
  readonly words: readonly string[];
}

/** Groups the words as commander does. */
export function tokenize(argv: readonly string[], options: OptionSpecs): readonly Token[] {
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

/** The name of the option that `word` is, without its value; null if `options` have no such option. */
export function optionNamedBy(word: string, options: OptionSpecs): string | null {
  const { kind, name } = isOption(word) ? readOption(word, options) : operand;
  return kind === "option" ? name : null;
}

/**
 * Throws USAGE if an option would take `--` or another of `options` as its value. An unset variable leaves such a line, and
 * `-m $UNSET --dry-run` would write.
 */
export function rejectOptionsAsValues(tokens: readonly Token[], options: OptionSpecs): void {
  for (const { name, words } of tokens) {
    const [, value] = words;
    if (value === undefined || (value !== "--" && optionNamedBy(value, options) === null)) continue;
    const [optionName = name] = Object.entries(options).find(([, { short }]) => short === name.at(-1)) ?? [];
    const long = name.startsWith("--") ? name : `--${kebabCase(optionName)}`;
    const hint = `check for an unset variable; write a value that begins with a dash as ${long}=VALUE`;
    throw new ProaError("USAGE", `Cannot read the command line: ${long} needs a value`, { hint });
  }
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
    const needsWord = name === word && !spec.valueOptional;
    if (spec.placeholder !== null) return { kind: "option", name, wordCount: needsWord ? 2 : 1 };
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

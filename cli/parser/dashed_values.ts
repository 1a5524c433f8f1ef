/**
 * Values that begin with a dash. The parser of the global options sees every word first, and would take `-v` out of
 * `--message '-v2 config'`.
 */
import { kebabCase, type OptionSpecs } from "./command.ts";

/** Whether a word looks like a short option with more characters. */
export function isShortGroup(word: string): boolean {
  return /^-[A-Za-z]./s.test(word);
}

/** Joins each of `options` that needs a value with a value that looks like a group of short options. */
export function attachDashedValues(argv: readonly string[], options: OptionSpecs): readonly string[] {
  const longNames = new Map<string, string>();
  for (const [name, { short, placeholder, valueOptional }] of Object.entries(options)) {
    if (placeholder === null || valueOptional) continue;
    const long = `--${kebabCase(name)}`;
    longNames.set(long, long);
    if (short !== null) longNames.set(`-${short}`, long);
  }
  const words: string[] = [];
  for (const [at, word] of argv.entries()) {
    if (word === "--") return [...words, ...argv.slice(at)];
    const long = longNames.get(words.at(-1) ?? "");
    if (long !== undefined && isShortGroup(word)) words[words.length - 1] = `${long}=${word}`;
    else words.push(word);
  }
  return words;
}

/** Whether the parser would split a word such as `-v2` into a flag and a negative number. */
export function hasFlagBeforeNumber(argv: readonly string[]): boolean {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  return argv.slice(0, end).some((word) => /^-[qv]+[.\d]/.test(word));
}

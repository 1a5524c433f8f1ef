/** Draws command lines that run a program, and states what the manual promises for them. Words are strings of bytes. */
import * as fc from "fast-check";
import { commands } from "../../../cli/commands/index.ts";
import { type Command, kebabCase, type OptionSpec } from "../../../cli/parser/command.ts";
import { globalOptions } from "../../../cli/parser/global_options.ts";
import { byteWord, lookAlikes } from "./byte_words.ts";

type Words = readonly string[];

export interface JobLine {
  /** The words up to the program. */
  readonly own: Words;
  /** The program and its arguments. */
  readonly job: Words;
  readonly argv: Words;
  /** The words that the program must get; null if proa must refuse the line. */
  readonly passed: Words | null;
}

export const jobCommands: readonly Command[] = commands.filter(({ programIn }) => programIn !== undefined);

/** Whether the program is a line for the shell in an option, and not the last arguments. */
export const takesShellLine = (command: Command): boolean => command.programIn in command.options;

/** The options that `command` accepts, by their long spelling. */
export function optionsOf(command: Command): Map<string, OptionSpec> {
  const specs = Object.entries({ ...globalOptions, ...command.options });
  return new Map(specs.map(([name, spec]) => [`--${kebabCase(name)}`, spec]));
}

/** Every way to write an option with this value. */
export function spellingsOf(name: string, { short, placeholder }: OptionSpec, value: string): Words[] {
  if (placeholder === null) return short === null ? [[name]] : [[name], [`-${short}`]];
  const long = [[name, value], [`${name}=${value}`]];
  return short === null ? long : [...long, [`-${short}`, value], [`-${short}${value}`]];
}

/** Lines that begin with `start`, and continue with some of `option` and a job. */
export function jobLines(command: Command, start: Words, option: fc.Arbitrary<Words>): fc.Arbitrary<JobLine> {
  const declared = [...optionsOf(command)].flatMap(([name, spec]) => spellingsOf(name, spec, "4"));
  const unusual = ["--", "-", "-5", "-.5", "-h", "--help", "-qv", "-x", "--other", "--quiet=1", "---", "help"];
  const words = fc.oneof(
    byteWord.map((word) => [word]),
    lookAlikes,
    option,
    fc.constantFrom(...declared, ...declared.map((each) => each.slice(0, 1))),
    fc.constantFrom(...unusual, ...command.path).map((word) => [word]),
  );
  return fc
    .record({
      // An option before the command makes the parser much slower.
      first: fc.oneof({ arbitrary: fc.constant([]), weight: 12 }, fc.constantFrom(["--verbose"], ["-q"])),
      options: fc.uniqueArray(option, { maxLength: 2, selector: ([word]) => nameOf(command, word) }),
      isSeparated: fc.boolean(),
      suffix: fc.oneof({ withCrossShrink: true }, fc.constant(""), byteWord),
      args: fc.array(words, { maxLength: 4 }),
    })
    .map(({ first, options, isSeparated, suffix, args }) => {
      const own = [...first, ...start, ...options.flat()];
      const job = [`./job${suffix}`, ...args.flat()];
      const line = { own, job, passed: job };
      if (takesShellLine(command)) {
        const exec = [`--${command.programIn}`, shellLineOf(job)];
        return { ...line, argv: [...own, ...(isSeparated ? exec : [exec.join("=")])] };
      }
      if (isSeparated) return { ...line, argv: [...own, "--", ...job] };
      return { ...line, argv: [...own, ...job], passed: job.some((word) => isOptionOf(command, word)) ? null : job };
    });
}

/** The long spelling of the option with which `word` begins. */
function nameOf(command: Command, word: string): string {
  return [...optionsOf(command)].find(([, { short }]) => word[1] === short)?.[0] ?? word.split("=")[0];
}

/** A line for /bin/sh that holds the bytes of the words unescaped. */
export function shellLineOf(words: Words): string {
  return words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
}

/** Whether proa would read the word as one of its options, or as a group of them such as `-qn4`. */
function isOptionOf(command: Command, word: string): boolean {
  const options = optionsOf(command);
  if (word === "--help" || options.has(word) || options.get(word.split("=")[0])?.placeholder) return true;
  const lettersOf = (takesValue: boolean): string =>
    [...options.values()]
      .map(({ short, placeholder }) => ((placeholder !== null) === takesValue ? short : ""))
      .join("");
  return new RegExp(`^-(?!$)[${lettersOf(false)}]*(?:h?$|[${lettersOf(true)}])`).test(word);
}

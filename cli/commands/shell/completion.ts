/** Tab completion at the prompt: commands, flags, node ids and keys. */
import { execFile } from "node:child_process";
import type { CommandOutline } from "../../context.ts";
import { kebabCase } from "../../parser/command.ts";
import { fullPath } from "../../parser/command_line.ts";
import { globalOptions } from "../../parser/global_options.ts";
import { settingWords } from "../completion/suggestions.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";

export interface CompletionOptions {
  readonly commands: readonly CommandOutline[];
  /** The program that runs a command line. */
  readonly self: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly nodes: readonly number[];
  /** Aliases that exist only at the prompt, and their commands. */
  readonly shorthands: readonly string[];
}

/** The maximum number of suggested keys, and the timeout for fetching them. */
const keysMax = 100;
const keysTimeoutMs = 1000;

/** The completions of `line`, and the part of it that they replace. */
export async function complete(line: string, options: CompletionOptions): Promise<[string[], string]> {
  const { commands } = options;
  const words = line.trimStart().split(/\s+/);
  const currentWord = words.pop() ?? "";
  const typed = words[0] === "proa" ? words.slice(1) : words;
  const path = options.shorthands.includes(typed[0] ?? "")
    ? fullPath(["demo", ...typed], commands)
    : fullPath(typed.slice(0, 1), commands).concat(typed.slice(1));
  const command = commands.findLast((each) => each.path.every((word, at) => path[at] === word));
  const subcommands = commands.flatMap((each) =>
    path.every((word, at) => each.path[at] === word) ? (each.path[path.length] ?? []) : [],
  );
  const isDemoCommand = (word: string): boolean => commands.some((each) => each.path.join(" ") === `demo ${word}`);
  let candidates = [
    ...subcommands,
    ...(typed.length === 0
      ? [...options.shorthands.filter(isDemoCommand), "get", "put", "del", "ls", "watch", "help", "quit"]
      : []),
  ];
  if (currentWord.startsWith("-"))
    candidates = candidates.concat(
      Object.keys({ ...command?.options, ...globalOptions }).map((name) => `--${kebabCase(name)}`),
    );
  else if (command?.path[0] === "demo" || words.at(-1) === "--to")
    candidates = candidates.concat(options.nodes.map(String));
  else if (command?.path.join(" ") === "cluster set")
    candidates = candidates.concat(settingWords().map(({ text }) => text));
  else if (command?.path[0] === "kv" && subcommands.length === 0)
    candidates = candidates.concat(await keysFrom(currentWord, options));
  const matches = [...new Set(candidates)].filter((word) => word.startsWith(currentWord)).sort();
  return [
    matches.length === 1 ? matches.map((word) => (/^\w+=$/.test(word) ? word : `${word} `)) : matches,
    currentWord,
  ];
}

/** The keys that begin with `prefix`, in command-line form; none if the cluster does not respond in time. */
function keysFrom(prefix: string, { self, env }: CompletionOptions): Promise<readonly string[]> {
  const [program = "", ...before] = self;
  const args = [
    ...before,
    "kv",
    "ls",
    "--limit",
    String(keysMax),
    "--timeout",
    `${keysTimeoutMs}ms`,
    "-q",
    "--",
    prefix,
  ];
  return new Promise((resolve) => {
    execFile(program, args, { env: { ...env, PROA_OUTPUT: "table" } }, (error, stdout) => {
      resolve(
        error === null
          ? stdout
              .split("\n")
              .filter((key) => key !== "")
              .map(quoteWord)
          : [],
      );
    });
  });
}

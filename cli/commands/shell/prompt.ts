/** The prompt of `proa shell` and `proa demo`. Each line is a proa command, which runs as a separate process. */
import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createInterface, type Interface } from "node:readline";
import { errorReport } from "../../output/error_report.ts";
import { err, out } from "../../output/output.ts";
import { shellHelp } from "../../parser/help.ts";
import { terminalColumns } from "../../parser/terminal.ts";
import { type ClusterLookup, suggest } from "../completion/suggestions.ts";
import { promptHelp } from "../demo/prompt_help.ts";
import { endingOf } from "../../../src/runtime/launcher.ts";
import { promptVariable } from "../../input/typed_command.ts";
import { assert } from "../../../src/lib/assert.ts";
import { replaceFile } from "../../../src/lib/files/atomic_file.ts";
import { unlessFailed } from "../../../src/lib/errors.ts";
import { splitLine, splitWords } from "../../input/shell_words.ts";
import type { Command } from "../../parser/command.ts";
import { isPublicLine } from "../../parser/command_line.ts";

export interface PromptOptions {
  /** The available commands. */
  readonly commands: readonly Command[];
  /** The program that runs a command line. */
  readonly self: readonly string[];
  /** The environment of commands, which names the cluster. */
  readonly env: NodeJS.ProcessEnv;
  /** Replaces `env` for one command. */
  readonly envOf?: (words: readonly string[]) => Promise<NodeJS.ProcessEnv>;
  /** Global options that precede the words of one command. */
  readonly flagsOf?: (words: readonly string[]) => readonly string[];
  /** The directory of the demo that the prompt controls; null for any other cluster. */
  readonly directory: string | null;
  /** Where the history is saved; null: it is not saved. Its directory must exist. */
  readonly historyFile: string | null;
  /** Throws for a command that must not run at this prompt. */
  readonly check?: (words: readonly string[]) => void;
  /** Finds the keys, nodes, leases and spaces that Tab completes. */
  readonly lookup: ClusterLookup;
}

/** How the user left: `end` for `quit` and Ctrl-D, `interrupt` for Ctrl-C. */
export type PromptExit = "end" | "interrupt";

type InputLine = { readonly kind: "typed"; readonly text: string } | { readonly kind: PromptExit };

const promptText = "proa> ";

/** The maximum number of history lines. */
const historyMax = 1000;

/** How long after a command exits the signal that ended it may still arrive here. Milliseconds. */
const lateSignalMs = 300;

/** The subcommands of `proa demo` that may be typed without `demo`. */
const shorthands = [
  ...["status", "env", "logs", "kill", "restart"],
  ...["pause", "resume", "partition", "delay", "drop", "heal"],
];

/** Reads lines until the user leaves. An interrupted or crashed command does not end the prompt. */
export class Prompt {
  private readonly options: PromptOptions;
  /** The line editor; null while a command has the terminal. */
  private lines: Interface | null = null;
  private promptedAt = 0;
  /** Newest first. */
  private history: string[];
  /** Whether a line is free of secrets. Each new line saves the whole history, which is too long to parse again. */
  private readonly publicLines = new Map<string, boolean>();
  /** Lines that were entered but have not run yet. */
  private readonly pendingLines: InputLine[] = [];
  /** The text typed so far on the next line. */
  private partialLine = "";

  constructor(options: PromptOptions) {
    this.options = options;
    this.history = readHistory(options.historyFile);
  }

  /** Resolves when the user leaves. */
  async run(): Promise<PromptExit> {
    const { directory } = this.options;
    for (;;) {
      const line = await this.readLine();
      if (line.kind !== "typed") return line.kind;
      const words = this.wordsOf(line.text);
      const [first] = words;
      if (first === "quit" || first === "exit") return "end";
      if (first === "help" && words.length === 1) {
        const columns = terminalColumns(this.options.env);
        out(directory === null ? shellHelp(this.options.commands, columns) : promptHelp(columns));
      } else if (first !== undefined)
        await runWords(directory === null ? words : withCluster(words, directory), this.options, "inherit");
    }
  }

  /**
   * Whether a SIGINT received now was meant for a command that is running or has just exited: the signal and the exit
   * can be reported in either order. While a line is being typed, Ctrl-C is a key, not a signal.
   */
  get interruptsCommand(): boolean {
    return this.lines === null || performance.now() < this.promptedAt + lateSignalMs;
  }

  /** Prints a line without disrupting the input line. */
  notify(text: string): void {
    err(`${text}\n`, this.lines === null ? "" : "\r\u001b[K");
    this.lines?.prompt(true);
  }

  private async readLine(): Promise<InputLine> {
    while (this.pendingLines.length === 0) for (const line of await this.readLines()) this.pendingLines.push(line);
    return this.pendingLines.shift() ?? { kind: "end" };
  }

  /** Reads one complete line, or several if they were pasted. */
  private readLines(): Promise<readonly InputLine[]> {
    const { history } = this;
    const lines = createInterface({
      input: process.stdin,
      output: process.stdout,
      prompt: promptText,
      history,
      historySize: historyMax,
      completer: (line: string, callback: (error: null, found: [string[], string]) => void) => {
        void complete(line, this.options).then((found) => callback(null, found));
      },
    });
    this.lines = lines;
    this.promptedAt = performance.now();
    const typed: InputLine[] = [];
    return new Promise((resolve) => {
      const finish = (): void => {
        this.partialLine = lines.line;
        this.lines = null;
        lines.off("close", end).close(); // releases the terminal
        resolve(typed);
      };
      const take = (line: InputLine): void => {
        typed.push(line);
        if (typed.length === 1) setImmediate(finish); // after the remaining pasted lines
      };
      const end = (): void => {
        take({ kind: "end" }); // Ctrl-D, or the terminal was closed
      };
      lines.on("close", end);
      lines.on("line", (text) => take({ kind: "typed", text }));
      lines.on("SIGINT", () => {
        if (lines.line === "") return take({ kind: "interrupt" });
        out("^C\n");
        Object.assign(lines, { line: "", cursor: 0 }); // a dumb terminal ignores the editing keys
        lines.prompt();
      });
      lines.on("history", (lines: string[]) => {
        this.history = [...lines];
        const saved = lines.filter((line) => this.maySave(line));
        if (this.options.historyFile !== null) saveHistory(this.options.historyFile, saved.reverse());
      });
      lines.prompt();
      lines.write(this.partialLine);
    });
  }

  private maySave(line: string): boolean {
    const isPublic = (): boolean => isPublicLine(unlessFailed(() => wordsOf(line, {})) ?? [], this.options.commands);
    return !/^\s/.test(line) && this.publicLines.getOrInsertComputed(line, isPublic);
  }

  private wordsOf(line: string): readonly string[] {
    try {
      return wordsOf(line, this.options);
    } catch (error) {
      err(errorReport(error, false).text);
      return [];
    }
  }
}

/** The arguments of the command on `line`; none for a comment. Throws USAGE. */
export function wordsOf(line: string, { check }: Pick<PromptOptions, "check">): readonly string[] {
  const all = line.trimStart().startsWith("#") ? [] : splitWords(line);
  const words = all[0] === "proa" ? all.slice(1) : all;
  check?.(words);
  return words;
}

/** Runs one command and resolves to its exit status. */
export async function runWords(
  words: readonly string[],
  { self, env, envOf, flagsOf }: Pick<PromptOptions, "self" | "env" | "envOf" | "flagsOf">,
  stdin: "inherit" | "ignore",
): Promise<number> {
  const [program, ...programArguments] = [...self, ...(flagsOf?.(words) ?? []), ...words];
  assert(program !== undefined, "runtime names no program");
  const variables = {
    ...((await envOf?.(words)) ?? env),
    ...(stdin === "inherit" && { [promptVariable]: String(process.pid) }),
  };
  const child = spawn(program, programArguments, { stdio: [stdin, "inherit", "inherit"], env: variables });
  return endingOf(child).then(({ status }) => status);
}

/** The completions of `line`, and the part of it that they replace. */
async function complete(line: string, { commands, directory, lookup }: PromptOptions): Promise<[string[], string]> {
  const { words, lastWordOffset, quote } = splitLine(line, "prompt");
  const before = words.slice(words[0] === "proa" ? 1 : 0, -1);
  const prefix = words.at(-1) ?? "";
  const expanded = directory === null ? before : withCluster(before, directory);
  const found = await suggest(expanded, prefix, { table: commands, lookup });
  const ownWords = before.length > 0 ? [] : ["quit", ...(directory === null ? [] : shorthands)];
  const texts = [...new Set([...found.words.map(({ text }) => text), ...ownWords])]
    .filter((text) => text.startsWith(prefix) && !/\p{Cc}/u.test(text))
    .sort();
  // Readline only appends, so each completion continues the word in the quoting that it was typed in.
  const typed = line.slice(lastWordOffset);
  const escape = (text: string): string =>
    quote === "'" ? text.replaceAll("'", "'\\''") : text.replace(quote === null ? /[\s'"\\]/g : /["\\]/g, "\\$&");
  const end = texts.length === 1 && !found.isPartial ? `${quote ?? ""} ` : "";
  return [texts.map((text) => typed + escape(text.slice(prefix.length)) + end), typed];
}

function readHistory(path: string | null): string[] {
  if (path === null || !existsSync(path)) return [];
  const lines = readFileSync(path, "utf8").split("\n");
  return lines
    .filter((line) => line !== "")
    .slice(-historyMax)
    .reverse();
}

/** Expands `kill 1` to `demo kill --dir DIRECTORY 1`, so that demo commands act on this demo. */
function withCluster(words: readonly string[], directory: string): readonly string[] {
  const [first = "", second = "", ...others] = words;
  if (shorthands.includes(first)) return ["demo", first, "--dir", directory, ...words.slice(1)];
  if (first === "demo" && second !== "") return ["demo", second, "--dir", directory, ...others];
  return words;
}

/** The shell also works without a history, as on a full disk or with a link to /dev/null. */
function saveHistory(path: string, lines: readonly string[]): void {
  unlessFailed(() => replaceFile(path, `${lines.join("\n")}\n`, { isSecret: true, isVolatile: true }));
}

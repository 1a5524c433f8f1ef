/** Whether a command that a text recommends is one that proa takes. */
import { commands } from "../../cli/commands/index.ts";
import { splitWords } from "../../cli/input/shell_words.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** What is wrong with the words that follow `proa`; null: nothing. */
export function commandProblem(line: string): string | null {
  try {
    const { kind } = parseCommandLine(splitWords(line), commands);
    return kind === "run" ? null : kind;
  } catch (error) {
    if (error instanceof ProaError) return error.message;
    throw error;
  }
}

/** The arguments of `proa` in the examples of a page: without comments, redirections and "…", and with the page's variables filled in. */
export function commandsOf(page: string): readonly string[] {
  const fence = /^```(\w*).*\n([^]*?)^```/gm;
  const fenced = [...page.matchAll(fence)].flatMap(([, language, text = ""]) => {
    const all = text.replaceAll(/ *\\\n */g, " ").split("\n");
    if (language === "console") return all.flatMap((line) => /^[\w-]*\$ (.*)/.exec(line)?.[1] ?? []);
    return language === "sh" || language === "bash" ? all : [];
  });
  const indented = [...page.replaceAll(fence, "").matchAll(/^ {4}(.+)$/gm)].map(([, line = ""]) => line);
  const lines = [...fenced, ...indented].map((line) => line.replace(/ +# .*$/, ""));
  const variables = new Map([["id", "1"]]);
  for (const line of lines) {
    const [, name, value] = /^(\w+)='([^']*)'$/.exec(line) ?? [];
    if (name !== undefined && value !== undefined) variables.set(name, value);
  }
  return lines
    .flatMap((line) => line.split(/&&|\|\||\||; /))
    .flatMap((part) => /^[ $]*(?:do )?proa (.*)$/.exec(part)?.[1] ?? [])
    .map((line) =>
      line.replace(/ (?:…|>.*|<<.*)$/, "").replace(/\$(\w+)/g, (text, name) => variables.get(name) ?? text),
    );
}

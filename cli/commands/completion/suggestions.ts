/** Finds the completions of the last word of a command line. File names are left to the shell. */
import type { CommandOutline } from "../../context.ts";
import { kebabCase } from "../../parser/command.ts";
import { shortForms } from "../../parser/command_line.ts";
import { groupSummaries } from "../../parser/help.ts";
import { optionsOf, readOption, readTypedLine, type Place, type TypedLine } from "./typed_line.ts";

export interface Suggestion {
  readonly text: string;
  /** A short description, possibly empty. */
  readonly about: string;
}

/** The kinds of cluster objects that can be completed. */
export type Living = "keys" | "leases" | "nodes" | "spaces";

type Kind = Living | Exclude<Suggested["kind"], "words">;

/** Queries the cluster for names that start with `begun`. Returns none on a timeout. */
export type AskCluster = (what: Living, begun: string, line: TypedLine) => Promise<Suggested>;

export interface Suggested {
  /** What the shell should complete by itself. */
  readonly kind: "words" | "files" | "directories" | "programs";
  readonly words: readonly Suggestion[];
  /** Whether a candidate is only a prefix, so that no space follows it. */
  readonly isPart: boolean;
}

export const nothing: Suggested = { kind: "words", words: [], isPart: false };

/** Completes `begun`, the last word, after `words`. */
export async function suggest(
  words: readonly string[],
  begun: string,
  { table, ask }: { readonly table: readonly CommandOutline[]; readonly ask: AskCluster },
): Promise<Suggested> {
  const line = readTypedLine(words, table);
  const { path, place, takesOptions, isOptionValue } = line;
  if (!isOptionValue && takesOptions && begun.startsWith("-")) {
    const known = optionsOf(path, table);
    const { name, value, option } = readOption(begun, known);
    if (value === null || !begun.startsWith("--")) return startingWith(begun, optionWords(known));
    if (option === null || option.placeholder === null) return nothing;
    const found = await valuesOf({ name, title: option.placeholder, words: option.words }, value, line, ask);
    const before = begun.slice(0, begun.length - value.length);
    return { ...found, words: found.words.map(({ text, about }) => ({ text: before + text, about })) };
  }
  const verbs = isOptionValue || line.hasArguments ? [] : verbsBelow(path, table);
  const values = place === null ? nothing : await valuesOf(place, begun, line, ask);
  if (verbs.length === 0) return values;
  return startingWith(begun, [...verbs, ...values.words]);
}

function startingWith(begun: string, words: readonly Suggestion[]): Suggested {
  return { ...nothing, words: words.filter(({ text }) => text.startsWith(begun)) };
}

function optionWords(known: ReturnType<typeof optionsOf>): readonly Suggestion[] {
  const own = Object.entries(known).map(([name, { description }]) => ({
    text: `--${kebabCase(name)}`,
    about: description,
  }));
  return [...own, { text: "--help", about: "show help for the command" }];
}

/** The next word of every command that begins with `path`. */
function verbsBelow(path: readonly string[], table: readonly CommandOutline[]): readonly Suggestion[] {
  const asked = path[0] === "help" ? path.slice(1) : path;
  const next = new Map<string, string>();
  for (const command of table) {
    const word = command.path[asked.length];
    if (word === undefined || !asked.every((each, at) => command.path[at] === each)) continue;
    const isWhole = command.path.length === asked.length + 1;
    if (isWhole || !next.has(word)) next.set(word, isWhole ? command.summary : (groupSummaries[word] ?? ""));
  }
  if (path.length === 0) {
    for (const word of shortForms) next.set(word, `short for kv ${word}`);
    next.set("help", "Explain a command");
  }
  return [...next].map(([text, about]) => ({ text, about }));
}

async function valuesOf(place: Place, begun: string, line: TypedLine, ask: AskCluster): Promise<Suggested> {
  if (place.words.length > 0) {
    return startingWith(
      begun,
      place.words.map((text) => ({ text, about: "" })),
    );
  }
  const kind = kindOf(place, line.path);
  if (kind === null) return nothing;
  if (kind === "files" || kind === "directories" || kind === "programs") return { ...nothing, kind };
  const found = await ask(kind, begun, line);
  const isOption = (text: string): boolean => text.startsWith("-") && line.takesOptions && !line.isOptionValue;
  return { ...found, words: found.words.filter(({ text }) => text.startsWith(begun) && !isOption(text)) };
}

/** The kind of value of each argument and option, by its placeholder in the help. */
const kindOfTitle: Readonly<Record<string, Kind>> = {
  key: "keys",
  prefix: "keys",
  file: "files",
  path: "files",
  directory: "directories",
  cmd: "programs",
  command: "programs",
  node: "nodes",
  nodes: "nodes",
  groups: "nodes",
  ids: "nodes",
};
/** The commands whose id argument names an existing node. */
const groupsAboutNodes: ReadonlySet<string> = new Set(["cluster", "leader", "demo", "wait", "space"]);

function kindOf({ name, title }: Place, path: readonly string[]): Kind | null {
  const isAboutNodes = groupsAboutNodes.has(path[0] ?? "") && path[1] !== "add";
  if (name === "space" || (path[0] === "space" && path[1] !== "create" && title === "name")) return "spaces";
  if (name === "lease" || (title === "id" && path[0] === "lease")) return "leases";
  if (title === "id") return isAboutNodes ? "nodes" : null;
  const kind = kindOfTitle[title] ?? null;
  return kind === "nodes" && !isAboutNodes ? null : kind;
}

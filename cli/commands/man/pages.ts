/** The table of commands as manual pages, in the macros of man(7): one of proa itself, and one for each command and group. */
import { argumentRows, globalRows, groupSummaries, optionSections, usageLine } from "../../parser/help.ts";
import type { Row } from "../../parser/help_layout.ts";
import { environmentSections, exitStatusRows } from "../../parser/help_subjects.ts";
import type { Command } from "../../parser/command.ts";

/** `proa-kv-put`. */
export function pageName(path: readonly string[]): string {
  return ["proa", ...path].join("-");
}

/** All pages by their names. */
export function manualPages(commands: readonly Command[], version: string): ReadonlyMap<string, string> {
  const pages = new Map([
    [pageName([]), page({ path: [], version, summary: productSummary, sections: rootSections(commands) })],
  ]);
  for (const [group, summary] of Object.entries(groupSummaries)) {
    const path = [group];
    if (commands.some((command) => command.path.length === 1 && command.path[0] === group)) continue;
    const subcommands = commands.filter((command) => command.path[0] === group);
    const usage: Section = ["SYNOPSIS", line(`proa ${group} <subcommand> [arguments] [options]`)];
    pages.set(
      pageName(path),
      page({ path, version, summary, sections: [usage, ["COMMANDS", rows(subcommands.map(linkTo))], seeAlso] }),
    );
  }
  for (const command of commands) {
    const { path, summary } = command;
    pages.set(pageName(path), page({ path, version, summary, sections: sectionsOf(command, commands) }));
  }
  return pages;
}

const productSummary = "A distributed key-value store, replicated with Raft";

type Section = readonly [title: string, text: string];

const seeAlso: Section = ["SEE ALSO", ".BR proa (1)\nfor global options and exit status"];

function rootSections(commands: readonly Command[]): readonly Section[] {
  const groups = [...new Set(commands.map(({ path }) => path[0] ?? ""))];
  const listed = groups.flatMap((group) => {
    const subcommands = commands.filter(({ path }) => path[0] === group);
    const title = groupSummaries[group];
    return [...(title === undefined ? [] : [`.SS ${quoted(title)}`]), rows(subcommands.map(linkTo))];
  });
  const variables = environmentSections().map(({ title, rows: items }) => `.SS ${quoted(title)}\n${rows(items)}`);
  return [
    ["SYNOPSIS", line("proa <command> [arguments] [options]")],
    ["COMMANDS", listed.join("\n")],
    ["GLOBAL OPTIONS", `Global options can appear before or after the command.\n${rows(globalRows())}`],
    ["EXIT STATUS", rows(exitStatusRows())],
    ["ENVIRONMENT", variables.join("\n")],
  ];
}

function sectionsOf(command: Command, commands: readonly Command[]): readonly Section[] {
  const subcommands = commands.filter(
    ({ path }) => path.length > command.path.length && command.path.every((word, at) => path[at] === word),
  );
  const examples = command.examples.map(
    (example) => `${line(example.description)}\n.PP\n.EX\n${line(example.command)}\n.EE`,
  );
  return [
    ["SYNOPSIS", line(usageLine(command))],
    ["DESCRIPTION", line(command.description ?? `${command.summary}.`)],
    ["ARGUMENTS", rows(argumentRows(command))],
    ...optionSections(command).map(({ title, rows: options }): Section => [title.toUpperCase(), rows(options)]),
    ["COMMANDS", rows(subcommands.map(linkTo))],
    ["EXAMPLES", examples.join("\n.PP\n")],
    seeAlso,
  ];
}

function linkTo({ path, summary }: Command): Row {
  return [["proa", ...path].join(" "), summary];
}

interface PageParts {
  readonly path: readonly string[];
  readonly version: string;
  readonly summary: string;
  readonly sections: readonly Section[];
}

function page({ path, version, summary, sections }: PageParts): string {
  const name = pageName(path);
  const parts = sections.filter(([, text]) => text !== "").map(([title, text]) => `.SH ${title}\n${text}\n`);
  const head = `.TH ${quoted(name.toUpperCase())} 1 "" ${quoted(`proa ${version}`)} "proa Manual"\n`;
  return `${head}.SH NAME\n${escape(name)} \\- ${escape(summary)}\n${parts.join("")}`;
}

function rows(items: readonly Row[]): string {
  return items.map(([term, meaning]) => `.TP\n.B ${escape(term.trim())}\n${line(meaning)}`).join("\n");
}

/** Escapes text so that it cannot be read as a macro. */
function line(text: string): string {
  return text
    .split("\n")
    .map((part) => escape(part).replace(/^(?=[.'])/, "\\&"))
    .join("\n");
}

function quoted(text: string): string {
  return `"${escape(text).replaceAll('"', "\\(dq")}"`;
}

/** Escapes backslashes, and keeps hyphens and quotes in a form that can be pasted into a shell. */
function escape(text: string): string {
  const escapes: Readonly<Record<string, string>> = {
    "\\": "\\e",
    "-": "\\-",
    "'": "\\(aq",
    "`": "\\(ga",
    "^": "\\(ha",
    "~": "\\(ti",
  };
  return text.replace(
    /[\\\-'`^~]|[^\0-\x7f]/gu,
    (character) =>
      escapes[character] ?? `\\[u${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0") ?? ""}]`,
  );
}

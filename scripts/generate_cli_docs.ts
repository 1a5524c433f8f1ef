/** Writes docs/reference/cli.md and settings.md from their tables: `npm run docs`. A test compares pages and tables. */
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { escaped, withCode } from "./help_markdown.ts";
import { settingsManual, settingsPath } from "./settings_page.ts";
import { nodeSettingFlags } from "../cli/config/setting_flags.ts";
import { settingNames } from "../src/server/node_settings.ts";
import { type Command, type Example, kebabCase, type OptionSpec } from "../cli/parser/command.ts";
import { commands } from "../cli/commands/index.ts";
import { argumentRows, globalRows, optionRows, summaryOf, usageLine } from "../cli/parser/help.ts";
import { paragraphsOf, type Row } from "../cli/parser/help_layout.ts";
import { environmentRules, environmentSections, exitStatuses } from "../cli/parser/help_subjects.ts";
import { type Topic, topicsOf } from "../cli/parser/help_topics.ts";

/** Where the manual belongs. */
export const manualPath = join(dirname(dirname(fileURLToPath(import.meta.url))), "docs", "reference", "cli.md");

/** The whole manual, as Markdown. */
export function cliManual(): string {
  const topics = topicsOf(commands);
  const sections = topics.flatMap(({ title, words }) => [`## ${title}`, ...words.flatMap(commandSections)]);
  return `${[introduction, contents(topics), globals(), environment(), commonSection(), exitCodes, output, ...sections].join("\n\n")}\n`;
}

const introduction = `# The command line

<!-- Made by scripts/generate_cli_docs.ts from the table of commands. -->

\`proa help kv put\` (or \`proa kv put --help\`) prints the same information for one command, with more examples.`;

/** An option that at least this many commands share is described once. */
const commonUsesMin = 4;
const examplesMax = 2;

function contents(topics: readonly Topic[]): string {
  const rows = topics.flatMap(({ title, words }) =>
    words.map((word, at) => {
      const members = commands.filter(({ path }) => path[0] === word);
      const links = members.map(({ path }, index) =>
        link(index === 0 ? path.join(" ") : (path[1] ?? ""), `proa ${path.join(" ")}`),
      );
      return `| ${at === 0 ? link(title, title) : ""} | ${links.join(", ")} | ${summaryOf(word, commands)} |`;
    }),
  );
  const general = ["Global options", "Environment", "Common options", "Exit status", "Output", "Retries"];
  const table = ["| Topic | Commands | Purpose |", "|---|---|---|", ...rows].join("\n");
  return `${table}\n\nFor all commands: ${general.map((title) => link(title, title)).join(", ")}.`;
}

function link(text: string, heading: string): string {
  return `[${text}](#${heading.toLowerCase().replaceAll(" ", "-")})`;
}

function globals(): string {
  return `## Global options

Global options can appear before or after the command.

${list(globalRows())}

\`--timeout\` limits the whole command, unless the command's description says otherwise. The limit includes
[waits for input and for the reader of the output](scripts.md#input-and-output-that-stall). A request that times out exits
with 3 or 4; a waiting or long-running command exits with 124. \`PROA_TIMEOUT\` does not apply to \`node start\` and
\`demo\`. By default, each request has 5 seconds, and reading input has no time limit.

At an interactive shell, a command that cannot be undone asks for confirmation, and exits with 2 unless the answer is yes.
\`--yes\` skips the question. A [script is not asked](scripts.md#questions), and needs \`--yes\` only for \`space rm\`,
\`node recover\` and \`node repair --accept-loss\`.

Every flag, variable, configuration key and cluster setting reads durations and sizes in the same way:

| Quantity | Examples | Units |
|---|---|---|
| Duration | \`150ms\`, \`1.5s\`, \`1h30m\`, \`'2 weeks'\` | \`ns\`, \`us\`, \`ms\`, \`s\`, \`m\`, \`h\`, \`d\`, \`w\`, and words from \`seconds\` to \`weeks\` |
| Size | \`4096\`, \`512MB\`, \`1.5GiB\`, \`2Gi\` | \`kB\` to \`TB\` are powers of 1000; \`KiB\` to \`TiB\` and \`Ki\` to \`Ti\` are powers of 1024 |

Units ignore case. The duration \`6M\` and the size \`512M\` are ambiguous, and are rejected.`;
}

function environment(): string {
  const sections = environmentSections().map(({ title, rows }) => `${title}:\n\n${list(rows)}`);
  return `## Environment

${environmentRules}

${sections.join("\n\n")}`;
}

const exitCodes = `## Exit status

| Status | Meaning | What a script should do |
|---|---|---|
${exitStatuses.map(({ status, meaning, action }) => `| ${status} | ${withCode(meaning)} | ${withCode(action)} |`).join("\n")}

\`proa lock\` and \`proa run\` [exit as their program did](jobs.md). With status 6, the JSON of the error has the key's current
revision, or 0 if the key does not exist.

With \`-q\`, these negative answers print no error. Every other failure, and every error with JSON output, is printed.

| Status | Command | Answer |
|---|---|---|
| 5 | \`kv get\`, \`kv history\`, \`kv del\`, \`lease ttl\`, \`lease revoke\`, \`user show\`, \`role show\`, \`space show\`, \`node status\` | it does not exist |
| 6 | \`kv put\`, \`kv del\`, \`kv txn\`, \`lease grant --id\` | the condition is false, or the id is in use |
| 7 | \`kv diff --exit-code\`, \`leader show --check\` | keys differ, or another node leads |`;

const output = `## Output

Data goes to stdout, everything else to stderr. \`--output json\` prints one JSON document on one line, \`--output jsonl\` a line for each
element of a list; fields never change their meaning. Bytes are a string if they are valid UTF-8, otherwise base64 in a field with
\`_b64\` at the end of its name.

An error is a line \`proa: error: …\`, with the endpoints that were tried in parentheses, followed by a line \`hint: …\`
that suggests a next step. With JSON output, the error is one object on stderr:

\`\`\`json
{"error":{"code":"NO_LEADER","exit":3,"message":"…","hint":"…","applied":"no","tried":["127.0.0.1:5001: connection refused"]}}
\`\`\`

\`applied\` says whether the command took effect: \`no\`, \`unknown\` or \`yes\`. Scripts should test \`code\` or the exit
status, because the wording of messages can change between versions.

## Retries

Reads try one endpoint after another until \`--timeout\`. Writes go to a node that reports itself ready. A write is
retried only if it was not applied, or under a request id that makes it apply at most once. If all endpoints refuse
the connection, the command fails immediately; use \`proa wait\` to wait for a cluster. While it waits for a node,
\`proa wait\` reads the context and the certificates again, so it finds a node that \`--init\` or \`--join\` is still setting up.`;

/** The options that many commands share, each with its name. Of two with the same name, the first is chosen. */
const commonOptions = new Map<string, OptionSpec>();
const allOptions = commands.flatMap(({ options }) => Object.entries<OptionSpec>(options));
for (const [name, spec] of allOptions) {
  const uses = allOptions.filter(([other, { description }]) => other === name && description === spec.description);
  if (uses.length >= commonUsesMin && !commonOptions.has(name)) commonOptions.set(name, spec);
}

function commonSection(): string {
  const rows = optionRows(Object.fromEntries(commonOptions));
  return `## Common options\n\nEach command names those that it accepts.\n\n${list(rows)}`;
}

function commandSections(word: string): readonly string[] {
  return commands.filter(({ path }) => path[0] === word).map(commandSection);
}

function commandSection(command: Command): string {
  const { path, summary, description, examples } = command;
  const usages = usageLine(command)
    .split(" ")
    .slice(path.length + 1);
  const args = argumentRows(command).map(([, meaning], at): Row => [usages[at] ?? "", meaning]);
  const options = Object.entries(command.options);
  const settings = options.filter(([name, spec]) => isNodeSetting(name, spec));
  const common = options.filter(([name, spec]) => commonOptions.get(name)?.description === spec.description);
  const own = options.filter((entry) => !settings.includes(entry) && !common.includes(entry));
  const flags = (entries: typeof options): string => entries.map(([name]) => `\`--${kebabCase(name)}\``).join(", ");
  const bullets = [
    list([...args, ...optionRows(Object.fromEntries(own))]),
    settings.length === 0
      ? ""
      : `- ${settings.length === settingNames.length ? "All settings" : flags(settings)}: see [Node settings](settings.md#node-settings)`,
    common.length === 0 ? "" : `- ${flags(common)}: see ${link("Common options", "Common options")}`,
  ];
  return [
    `### proa ${path.join(" ")}`,
    ...paragraphsOf(`${summary}. ${description ?? ""}`.trim()).map(escaped),
    examples.slice(0, examplesMax).map(exampleText).join("\n"),
    bullets.filter((text) => text !== "").join("\n"),
  ]
    .filter((text) => text !== "")
    .join("\n\n");
}

function isNodeSetting(name: string, spec: OptionSpec): boolean {
  return settingNames.some((setting) => setting === name && nodeSettingFlags[setting] === spec);
}

/** A comment cannot follow a here-document, and would be out of sight after a long line. */
function exampleText({ command, description }: Example): string {
  const isShort = !command.includes("\n") && command.length + description.length < 110;
  return (isShort ? `${command}  # ${description}` : `# ${description}\n${command}`).replaceAll(/^/gm, "    ");
}

function list(rows: readonly Row[]): string {
  return rows.map(([term, meaning]) => `- \`${term.trim()}\`: ${escaped(meaning)}`).join("\n");
}

if (import.meta.main) {
  writeFileSync(manualPath, cliManual());
  writeFileSync(settingsPath, settingsManual());
}

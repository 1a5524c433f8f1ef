/** Writes docs/reference/cli.md from the table of commands: `bun scripts/generate_cli_docs.ts`. A test compares the two. */
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Command } from "../cli/parser/command.ts";
import { commands } from "../cli/commands/index.ts";
import { environmentVariableOf, globalOptions } from "../cli/parser/global_options.ts";
import { argumentRows, globalRows, groupSummaries, optionRows, usageLine } from "../cli/parser/help.ts";
import type { Row } from "../cli/parser/help_layout.ts";

/** Where the manual belongs. */
export const manualPath = join(dirname(dirname(fileURLToPath(import.meta.url))), "docs", "reference", "cli.md");

/** The whole manual, as Markdown. */
export function cliManual(): string {
  const groups = [...new Set(commands.map(({ path }) => path[0] ?? ""))];
  return `${[introduction, globals(), exitCodes, output, ...groups.map(groupSection)].join("\n\n")}\n`;
}

const introduction = `# The command line

<!-- Made by scripts/generate_cli_docs.ts from the table of commands. -->

\`proa help\`, \`proa help kv\` and \`proa help kv put\` (or \`proa kv put --help\`) print the same information.`;

function globals(): string {
  const twins = Object.keys(globalOptions).flatMap((name) => {
    const variable = environmentVariableOf(name);
    return variable === null ? [] : [`\`${variable}\``];
  });
  return `## Global options

Global options can appear before or after the command.

${optionTable(globalRows())}

These variables set the corresponding flags: ${twins.join(", ")}.
\`PROA_QUIET\` and \`PROA_VERBOSE\` take \`1\` or \`0\`. A flag overrides a variable, and a variable overrides the default.
proa respects \`NO_COLOR\`, never loads \`.env\` files, and ignores HTTP proxy settings.

\`--timeout\` limits the whole command, unless the command's description says otherwise. A request that times out exits
with 3 or 4; a waiting or long-running command exits with 124. \`PROA_TIMEOUT\` does not apply to \`node start\` and
\`demo\`. By default, each request has 5 seconds, and reading input has no time limit.

Durations are written \`150ms\`, \`2s\`, \`1.5s\`, \`5m\`, \`1h\`.`;
}

const exitCodes = `## Exit status

| status | meaning | what a script does |
|---|---|---|
| 0 | done, or the condition is true; also when the reader closed the pipe | continues |
| 1 | internal error | reports a bug |
| 2 | usage or configuration is invalid, or the request can never succeed, such as an oversized value or an unknown member | fixes the call |
| 3 | not applied, and may succeed later: unreachable, no leader, no quorum, overloaded, too slow | retries safely |
| 4 | outcome unknown: the request was sent, but no response arrived; for \`lock\`: the lock was lost and the program was stopped | repeats with the \`--request-id\` from the message, or checks the outcome first |
| 5 | key or object not found | normal branch |
| 6 | precondition failed (\`--if-absent\`, \`--if-rev\`); JSON has the current revision, or 0 if the key does not exist | normal branch |
| 7 | a check failed (\`cluster status --check\`) | alerts |
| 8 | authentication failed or permission denied | fixes credentials |
| 9 | local resource: port busy, data directory locked or foreign, disk full, corrupt log | calls the operator |
| 124 | \`--timeout\` expired in a waiting or long-running command | |
| 130, 143 | ended by SIGINT, SIGTERM | |`;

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
the connection, the command fails immediately; use \`proa wait\` to wait for a cluster.`;

function groupSection(group: string): string {
  const members = commands.filter(({ path }) => path[0] === group);
  const heading = `## proa ${group}`;
  if (members.length === 1 && members[0]?.path.length === 1) return verbSection(members[0], heading);
  const summary = groupSummaries[group];
  const parts = members.map((command) => verbSection(command, `### proa ${command.path.join(" ")}`));
  return [heading, ...(summary === undefined ? [] : [`${summary}.`]), ...parts].join("\n\n");
}

function verbSection(command: Command, heading: string): string {
  const { summary, description, examples, options } = command;
  const args = argumentRows(command);
  const rows = optionRows(options);
  return [
    heading,
    `${summary}.${description === undefined ? "" : ` ${description}`}`,
    `    ${usageLine(command)}`,
    ...(args.length === 0 ? [] : [table("argument", args)]),
    ...(rows.length === 0 ? [] : [optionTable(rows)]),
    "Examples:",
    examples.map(({ command: line, description }) => `    # ${description}\n    ${line}`).join("\n"),
  ].join("\n\n");
}

function optionTable(rows: readonly Row[]): string {
  return table(
    "option",
    rows.map(([term, meaning]): Row => [term.trim(), meaning]),
  );
}

function table(title: string, rows: readonly Row[]): string {
  const lines = rows.map(([term, meaning]) => `| \`${term}\` | ${meaning.replaceAll("|", "\\|")} |`);
  return [`| ${title} | meaning |`, "|---|---|", ...lines].join("\n");
}

if (import.meta.main) writeFileSync(manualPath, cliManual());

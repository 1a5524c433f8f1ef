/** Builds help pages from the table of commands: the overview, a subject, a group or one command. Prints nothing. */
import { unreachable } from "../../src/lib/assert.ts";
import { loadVariablesCommand } from "../../src/lib/text/shell_quote.ts";
import { type Command, kebabCase, type OptionSpecs } from "./command.ts";
import { globalOptions } from "./global_options.ts";
import { shortForms } from "./aliases.ts";
import { optionFlags } from "./reader.ts";
import { columnsMax, pageText, paragraphsOf, type Part, type Row } from "./help_layout.ts";
import { environmentRules, environmentSections, exitStatusRows } from "./help_subjects.ts";
import { topicsOf } from "./help_topics.ts";

const tagline = "proa: a distributed key-value store, replicated with Raft";

/** What the groups of commands are for. A first word without an entry is a command of its own. */
export const groupSummaries: Readonly<Record<string, string>> = {
  kv: "Read and write keys",
  context: "Save and switch connection settings",
  lease: "Manage leases, which give keys a time to live",
  leader: "Show the leader or transfer leadership",
  cluster: "Inspect the cluster, and change its members and settings",
  space: "Manage spaces: independent namespaces in one cluster",
  wait: "Wait for a cluster condition",
  node: "Run a node of a cluster",
  token: "Manage the tokens with which hosts join the cluster",
  auth: "Enable or disable authentication, and get tokens",
  user: "Manage users and their roles",
  role: "Manage roles and permissions",
  backup: "Back up and restore a cluster",
  log: "Inspect the data directory of a stopped node",
  config: "Create and validate configuration files",
  cert: "Issue, inspect and revoke certificates",
  demo: "Run a cluster of three nodes on this machine",
  lab: "Experiments that show how Raft works",
};

/** The pages of `proa help SUBJECT`. */
export const subjectSummaries = {
  commands: "The purpose of every command",
  options: "Global options, such as --endpoints and --json",
  "exit-status": "What each exit status tells a script",
  environment: "Variables, such as PROA_ENDPOINTS",
} as const;

type Subject = keyof typeof subjectSummaries;

/** The commands that the overview leads with. */
const dailyRows: readonly Row[] = [
  ["put KEY VALUE", "Write a key"],
  ["get KEY", "Print its value"],
  ["ls [PREFIX]", "List keys"],
  ["del KEY", "Delete a key"],
  ["watch KEY", "Print changes as they happen"],
  ["kv apply FILE --prefix P", "Write a file of settings; --dry-run shows the plan"],
  ["kv history KEY", "Show who changed a key, and when"],
  ["kv revert KEY --at 10m", "Undo changes"],
  ["lock NAME -- PROGRAM", "Run a program on one host at a time"],
  ["cluster status", "Show the nodes and their health"],
  ["doctor", "Diagnose the cluster and suggest fixes"],
  ["ui", "Open the dashboard in a browser"],
  ["demo up", "Start three nodes on this machine"],
];

/** The help page of `path` in lines of at most `columns`; null if it is no subject and no command begins with it. */
export function helpPage(
  path: readonly string[],
  table: readonly Command[],
  columns: number = columnsMax,
): string | null {
  const subject = path.join(" ");
  if (isSubject(subject)) return pageText(subjectPage(subject, table), Math.min(columns, columnsMax));
  const descendants = table.filter((command) => path.every((word, at) => command.path[at] === word));
  const exactMatch = descendants.find((command) => command.path.length === path.length);
  const others = descendants.filter((command) => command !== exactMatch);
  if (descendants.length === 0) return null;
  const parts =
    path.length === 0
      ? rootPage(table)
      : exactMatch === undefined
        ? groupPage(path, others)
        : commandPage(exactMatch, others);
  return pageText(parts, Math.min(columns, columnsMax));
}

/** `proa kv put <key> <value> [options]`. */
export function usageLine(command: Command): string {
  const args = Object.entries(command.args).map(([name, { arity }]) => {
    const title = kebabCase(name);
    return arity === "required" ? `<${title}>` : arity === "optional" ? `[${title}]` : `[${title}...]`;
  });
  const options = Object.keys(command.options).length > 0 ? ["[options]"] : [];
  return ["proa", ...command.path, ...args, ...options].join(" ");
}

/** The output of `proa` without a command. */
export function firstSteps(columns: number): string {
  const rows: readonly Row[] = [
    ["proa demo up", "start a cluster of three nodes on this machine"],
    [loadVariablesCommand("proa demo env"), "select that cluster in this shell"],
    ["proa put greeting hello", "write a key; proa get greeting reads it"],
    ["proa kv apply app.yaml --prefix app/", "write a file of settings, and print its undo"],
    ["proa lock nightly -- ./job", "run a program on one host at a time"],
    ["proa ui", "open the dashboard"],
  ];
  const next: readonly Row[] = [
    ["proa help", "the daily commands, and all others"],
    ["proa help node start", "run a cluster on your own hosts"],
  ];
  return pageText(
    [tagline, { title: "First steps", rows }, { title: "Next", rows: next }],
    Math.min(columns, columnsMax),
  );
}

/** The output of `help` in `proa shell`: one line for each topic. */
export function shellHelp(table: readonly Command[], columns: number): string {
  const parts = [
    "Type a command without the word proa: put a 1, get a, ls, status",
    { title: "Commands", rows: topicRows(table) },
    "help <command> describes a command, and quit leaves the shell.",
  ];
  return pageText(parts, Math.min(columns, columnsMax));
}

/** What the commands that begin with `word` are for. */
export function summaryOf(word: string, table: readonly Command[]): string {
  return groupSummaries[word] ?? table.find(({ path }) => path.join(" ") === word)?.summary ?? "";
}

function topicRows(table: readonly Command[]): readonly Row[] {
  return topicsOf(table).map(({ title, words }) => [title.toLowerCase(), words.join(", ")]);
}

/** Fits one and a half screens of 24 lines. */
function rootPage(table: readonly Command[]): readonly Part[] {
  const subjects = Object.entries(subjectSummaries).map(([name, summary]): Row => [`proa help ${name}`, summary]);
  return [
    tagline,
    { title: "Usage", rows: [["proa <command> [arguments] [options]", ""]] },
    { title: "Daily commands", rows: dailyRows },
    { title: "All commands", rows: topicRows(table) },
    { title: "More help", rows: [["proa help COMMAND", "Its arguments, options and examples"], ...subjects] },
  ];
}

function isSubject(name: string): name is Subject {
  return Object.hasOwn(subjectSummaries, name);
}

function subjectPage(subject: Subject, table: readonly Command[]): readonly Part[] {
  switch (subject) {
    case "commands": {
      const termColumns = Math.max(...table.map(({ path }) => path[0]?.length ?? 0));
      const topics = topicsOf(table).map(({ title, words }) => ({
        title,
        rows: words.map((word): Row => [word.padEnd(termColumns), summaryOf(word, table)]),
      }));
      return [...topics, `Short forms: proa ${shortForms.join("|")} is proa kv ${shortForms.join("|")}`];
    }
    case "options":
      return [
        { title: "Global options", rows: globalRows() },
        "Global options can appear before or after the command. Their variables: proa help environment",
      ];
    case "exit-status":
      return [
        { title: "Exit status", rows: exitStatusRows() },
        "proa lock and proa run exit as their program did. Scripts should test the status, or the code of an error " +
          "in JSON, because the wording of messages can change.",
      ];
    case "environment":
      return [environmentRules, ...environmentSections()];
    default:
      return unreachable(subject);
  }
}

function groupPage(path: readonly string[], commands: readonly Command[]): readonly Part[] {
  return [
    groupSummaries[path[0] ?? ""] ?? "",
    { title: "Usage", rows: [[`proa ${path.join(" ")} <subcommand> [arguments] [options]`, ""]] },
    { title: "Subcommands", rows: subcommandRows(commands) },
    `Help for a subcommand: proa help ${path.join(" ")} <subcommand>. Global options: proa help options`,
  ];
}

function commandPage(command: Command, descendants: readonly Command[]): readonly Part[] {
  const examples = command.examples.map((example): Row => [example.command, example.description]);
  const [first = { title: "Options", rows: [] }, ...further] = optionSections(command);
  return [
    command.summary,
    ...paragraphsOf(command.description ?? ""),
    { title: "Usage", rows: [[usageLine(command), ""]] },
    { title: "Arguments", rows: argumentRows(command) },
    first,
    { title: "Subcommands", rows: subcommandRows(descendants) },
    { title: "Examples", rows: examples, isShellCode: true },
    ...further,
    "Global options: proa help options",
  ];
}

function subcommandRows(commands: readonly Command[]): readonly Row[] {
  return commands.map(({ path, summary }) => [path.slice(1).join(" "), summary]);
}

/** The options of a command in its groups, followed by those that are in no group. */
export function optionSections({
  options,
  optionGroups = {},
}: Command): readonly { readonly title: string; readonly rows: readonly Row[] }[] {
  const grouped = Object.values(optionGroups).flat();
  const others = Object.keys(options).filter((name) => !grouped.includes(name));
  const groups = { ...optionGroups, [grouped.length === 0 ? "Options" : "Other options"]: others };
  return Object.entries(groups).map(([title, names]) => ({
    title,
    rows: names.flatMap((name) => (options[name] === undefined ? [] : optionRows({ [name]: options[name] }))),
  }));
}

/** One row for each option. */
export function optionRows(specs: OptionSpecs): readonly Row[] {
  return Object.entries(specs).map(([name, spec]) => {
    const indent = spec.short === null ? "    " : "";
    const defaultSuffix = spec.defaultText === null || spec.defaultText === "" ? "" : ` (default: ${spec.defaultText})`;
    return [indent + optionFlags(name, spec), spec.description + defaultSuffix];
  });
}

/** The global options, with `--help`, which the parser treats on its own. */
export function globalRows(): readonly Row[] {
  return [...optionRows(globalOptions), ["-h, --help", "show help for the command and exit"]];
}

/** One row for each argument. */
export function argumentRows(command: Command): readonly Row[] {
  return Object.entries(command.args).map(([name, { description }]) => [kebabCase(name), description]);
}

/**
 * Hidden aliases: the words of other tools that have only one meaning here. A command line is rewritten to proa's own words
 * before it is parsed, so help, completion and hints never show an alias.
 */
import { type Command, kebabCase, type OptionSpec, type OptionSpecs } from "./command.ts";
import { globalOptions } from "./global_options.ts";

/** The subcommands of `proa kv` that may be typed without `kv`. */
export const shortForms: readonly string[] = ["get", "put", "del", "ls", "watch"];

const objectVerbs = { ...mapWords("delete del remove", "rm"), ...mapWords("get info", "show"), list: "ls" };

/** A word belongs here only if it cannot mean another command that changes data. synonyms.ts has the guesses. */
const synonyms = (): Readonly<Record<string, string>> => ({
  ...Object.fromEntries(
    ["incr", "txn", "batch", "export", "edit", "diff", "revert", "history"].map((verb) => [verb, `kv ${verb}`]),
  ),
  ...mapWords("read fetch cat", "kv get"),
  ...mapWords("list dir", "kv ls"),
  ...mapWords("dbsize count", "kv ls --count"),
  ...mapWords("subscribe", "kv watch"),
  ...mapWords("setnx", "kv put --if-absent"),
  ...mapWords("decr", "kv incr --by=-1"),
  ...mapWords("status info health ping nodes cluster-info", "cluster status"),
  ...mapWords("members", "cluster members"),
  ...mapWords("events", "cluster events"),
  ...mapWords("use-context", "context use"),
  ...mapWords("whoami", "auth status"),
  ...mapWords("heal", "demo heal"),
  ...mapWords("snapshot", "backup"),
  ...mapWords("restore", "backup restore"),
  ...mapWords("benchmark", "bench"),
  ...mapWords("dashboard", "ui"),
  "endpoint status": "cluster status",
  "endpoint health": "cluster status",
  "member list": "cluster members",
  "config use-context": "context use",
  "config get-contexts": "context ls",
  "config current-context": "context ls",
  ...inGroup("kv", {
    ...mapWords("set write", "put"),
    ...mapWords("read show cat", "get"),
    ...mapWords("delete rm remove", "del"),
    ...mapWords("list keys", "ls"),
    subscribe: "watch",
    load: "import",
    dump: "export",
    decr: "incr --by=-1",
    count: "ls --count",
  }),
  ...inGroup("cluster", {
    ...mapWords("info health show nodes", "status"),
    ...mapWords("ls list member", "members"),
    rm: "remove",
  }),
  ...inGroup("leader", { ...mapWords("get status info ls", "show"), ...mapWords("move step-down", "transfer") }),
  ...inGroup("demo", {
    ...mapWords("stop halt quit shutdown", "down"),
    ...mapWords("start run create", "up"),
    ...mapWords("ps ls list info", "status"),
    ...mapWords("log tail", "logs"),
    ...mapWords("freeze suspend", "pause"),
    ...mapWords("unpause continue thaw", "resume"),
    ...mapWords("split isolate", "partition"),
    ...mapWords("slow latency", "delay"),
    ...mapWords("lose loss", "drop"),
    reconnect: "heal",
  }),
  ...inGroup("node", { ...mapWords("run up serve", "start"), ...mapWords("info show", "status") }),
  ...inGroup("backup", { ...mapWords("create take", "save"), ...mapWords("show inspect verify", "info"), list: "ls" }),
  ...inGroup("lease", {
    ...mapWords("create new add", "grant"),
    ...mapWords("keep-alive renew refresh", "keepalive"),
    ...mapWords("delete rm del remove", "revoke"),
    ...mapWords("timetolive show get info", "ttl"),
    list: "ls",
  }),
  ...inGroup("user", { ...objectVerbs, create: "add" }),
  ...inGroup("role", { ...objectVerbs, create: "add" }),
  ...inGroup("space", { ...objectVerbs, add: "create" }),
  ...inGroup("context", { ...mapWords("delete del remove", "rm"), create: "add", list: "ls" }),
  ...inGroup("token", { ...mapWords("delete rm del remove", "revoke"), add: "create", list: "ls" }),
  ...inGroup("wait", mapWords("up healthy serving", "ready")),
  "lab list": "lab ls",
});

/** The command for each synonym that is one word. */
export function oneWordSynonyms(): ReadonlyMap<string, string> {
  return new Map(Object.entries(synonyms()).filter(([name]) => !name.includes(" ")));
}

/** `argv` with proa's own name of its command. A line without an alias is returned unchanged. */
export function resolveAliases(argv: readonly string[], table: readonly Command[]): readonly string[] {
  const { operands, command } = scan(argv, table);
  if (command?.hasOwnParser === true) return argv;
  const alias = aliasOf(
    operands.map((at) => argv[at] ?? ""),
    table,
  );
  if (alias === null) return argv;
  // Options of a group, as in `demo --dir DIR stop`, stay between the two words.
  const parts = alias.wordCount === 1 ? [alias.words] : [alias.words.slice(0, 1), alias.words.slice(1)];
  const line = argv.flatMap((text, at) => parts[operands.indexOf(at)] ?? text);
  return resolveAliases(line, table); // `snapshot list` takes two steps
}

/** The operands of `argv`, of which the first ones name its command. */
export function operandsIn(argv: readonly string[], table: readonly Command[]): readonly string[] {
  return scan(argv, table).operands.map((at) => argv[at] ?? "");
}

/** The positions of the operands, and the command. */
function scan(argv: readonly string[], table: readonly Command[]) {
  const operands: number[] = [];
  let command: Command | undefined;
  let takesOptions = true;
  for (let at = 0; at < argv.length; at++) {
    const text = argv[at] ?? "";
    if (takesOptions && text === "--") takesOptions = false;
    else if (takesOptions && /^-./.test(text)) {
      const spec = optionOf(text, { ...globalOptions, ...command?.options });
      if (spec !== undefined && spec.placeholder !== null && !spec.valueOptional && !text.includes("=")) at++;
    } else if (operands.push(at) <= 2) {
      const typed = operands.map((position) => argv[position]).join(" ");
      command = table.find(({ path }) => path.join(" ") === typed) ?? command;
    }
  }
  return { operands, command };
}

/** Of several letters, as in `-qe`, the last one can take the next word as its value. */
function optionOf(text: string, known: OptionSpecs): OptionSpec | undefined {
  const long = /^--([^=]+)/.exec(text)?.[1];
  if (long !== undefined) return Object.entries(known).find(([name]) => kebabCase(name) === long)?.[1];
  const letters = text.slice(1).split("");
  const specs = letters.map((letter) => Object.values(known).find(({ short }) => short === letter));
  return specs.slice(0, -1).every((spec) => spec?.placeholder === null) ? specs.at(-1) : undefined;
}

/** The replacement for the first `wordCount` operands. A synonym never hides a command. */
function aliasOf(
  operands: readonly string[],
  table: readonly Command[],
): { readonly wordCount: number; readonly words: readonly string[] } | null {
  for (const wordCount of [2, 1]) {
    const typed = operands.slice(0, wordCount);
    if (typed.length < wordCount || typed.some((word) => word.includes(" "))) continue;
    const name = typed.join(" ");
    // etcdctl's `snapshot status FILE` describes a file. Without a file, the words ask for the status of the schedule.
    if (name === "snapshot status" && operands.length > 2) return { wordCount, words: ["backup", "info"] };
    if (table.some(({ path }) => typed.every((word, at) => path[at] === word))) return null;
    if (takesArguments(typed[0] ?? "", table)) return null;
    const known = synonyms();
    if (Object.hasOwn(known, name)) return { wordCount, words: known[name]?.split(" ") ?? [] };
  }
  return null;
}

/** Whether `word` is a whole command, so that the next word is an argument. */
function takesArguments(word: string, table: readonly Command[]): boolean {
  return (
    shortForms.includes(word) ||
    table.some(({ path, args }) => path.length === 1 && path[0] === word && Object.keys(args).length > 0)
  );
}

/** Maps each of the space-separated `words` to `replacement`. */
export function mapWords(words: string, replacement: string): Readonly<Record<string, string>> {
  return Object.fromEntries(words.split(" ").map((word) => [word, replacement]));
}

/** Prefixes the words and their replacements with `group`. */
export function inGroup(
  group: string,
  subcommands: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(subcommands).map(([word, subcommand]) => [`${group} ${word}`, `${group} ${subcommand}`]),
  );
}

/** Words of etcdctl, redis-cli, kubectl, consul and shells, and the commands that do the same here. */
import { quoteLine } from "../../src/lib/shell_quote.ts";

/** Carries no arguments over, because a compaction revision is not a setting. */
const settingsCommand = "cluster set";

/**
 * Keyed by lower-case words. These are suggestions, not aliases, so that scripts use one name per command. Text after …
 * is appended to the line.
 */
const synonyms = (): Readonly<Record<string, string>> => ({
  ...mapWords("set write", "kv put"),
  ...mapWords("setnx", "kv put … --if-absent"),
  ...mapWords("read fetch cat mget exists", "kv get"),
  ...mapWords("delete rm remove unset unlink", "kv del"),
  ...mapWords("keys list scan range dir", "kv ls"),
  ...mapWords("dbsize count", "kv ls … --count"),
  ...mapWords("subscribe psubscribe monitor follow", "kv watch"),
  ...mapWords("incr incrby", "kv incr"),
  ...mapWords("decr", "kv incr … --by -1"),
  ...mapWords("txn multi transaction", "kv txn"),
  ...mapWords("batch pipeline", "kv batch"),
  ...mapWords("export dump", "kv export"),
  ...mapWords("import load", "kv import"),
  ...mapWords("edit", "kv edit"),
  ...mapWords("diff", "kv diff"),
  ...mapWords("revert undo rollback", "kv revert"),
  ...mapWords("use-context", "context use"),
  ...mapWords("history", "kv history"),
  ...mapWords("status info health ping nodes endpoint alarm cluster-info", "cluster status"),
  ...mapWords("top", "cluster status … --watch"),
  ...mapWords("members member", "cluster members"),
  ...mapWords("compact compaction defrag", settingsCommand),
  ...mapWords("move-leader step-down transfer", "leader transfer"),
  ...mapWords("up start", "demo up"),
  ...mapWords("down stop", "demo down"),
  ...mapWords("logs", "demo logs"),
  ...mapWords("kill", "demo kill"),
  ...mapWords("restart", "demo restart"),
  ...mapWords("pause freeze", "demo pause"),
  ...mapWords("resume unpause", "demo resume"),
  ...mapWords("partition split isolate", "demo partition"),
  ...mapWords("heal", "demo heal"),
  ...mapWords("serve server agent daemon run", "node start"),
  ...mapWords("backup save", "snapshot save"),
  ...mapWords("restore", "snapshot restore"),
  ...mapWords("mutex flock acquire elect", "lock"),
  ...mapWords("ttl expire", "lease ttl"),
  ...mapWords("benchmark", "bench"),
  "endpoint status": "cluster status",
  "endpoint health": "cluster status",
  "member list": "cluster members",
  "member add": "cluster add",
  "member remove": "cluster remove",
  "member promote": "cluster promote",
  ...inGroup("kv", {
    ...mapWords("set write", "put"),
    ...mapWords("read show cat", "get"),
    ...mapWords("delete rm remove", "del"),
    ...mapWords("list keys scan range", "ls"),
    ...mapWords("subscribe", "watch"),
    ...mapWords("load", "import"),
    ...mapWords("dump", "export"),
    ...mapWords("undo rollback", "revert"),
    decr: "incr … --by -1",
    count: "ls … --count",
  }),
  ...inGroup("cluster", {
    ...mapWords("info health show nodes", "status"),
    ...mapWords("ls list member", "members"),
    ...mapWords("rm delete", "remove"),
    ...mapWords("join", "add"),
  }),
  ...inGroup("leader", {
    ...mapWords("get status info ls", "show"),
    ...mapWords("move set change step-down", "transfer"),
  }),
  ...inGroup("demo", {
    ...mapWords("stop end halt quit shutdown delete rm", "down"),
    ...mapWords("start run begin create", "up"),
    ...mapWords("ps ls list info", "status"),
    ...mapWords("log tail", "logs"),
    ...mapWords("freeze suspend", "pause"),
    ...mapWords("unpause continue thaw", "resume"),
    ...mapWords("cut split isolate disconnect", "partition"),
    ...mapWords("slow latency", "delay"),
    ...mapWords("lose loss", "drop"),
    ...mapWords("reconnect mend repair", "heal"),
  }),
  ...inGroup("node", { ...mapWords("run up serve join", "start") }),
  ...inGroup("snapshot", {
    ...mapWords("create take backup dump export", "save"),
    ...mapWords("status show inspect", "info"),
    ...mapWords("load import", "restore"),
  }),
  ...inGroup("lease", {
    ...mapWords("create new add", "grant"),
    ...mapWords("keep-alive renew refresh", "keepalive"),
    ...mapWords("delete rm del", "revoke"),
    ...mapWords("list", "ls"),
    ...mapWords("timetolive show get info", "ttl"),
  }),
  ...inGroup("context", {
    ...mapWords("list", "ls"),
    ...mapWords("create", "add"),
    ...mapWords("delete del remove", "rm"),
  }),
  ...inGroup("wait", { ...mapWords("up healthy serving", "ready") }),
});

/** Options of those programs and their proa equivalents; empty if proa does the same by default. */
const optionSynonyms = (): Readonly<Record<string, string>> => ({
  ...mapWords("-w --write-out --format", "--output"),
  ...mapWords("--endpoint --server --http-addr -http-addr", "--endpoints"),
  ...mapWords("--command-timeout --request-timeout --dial-timeout", "--timeout"),
  ...mapWords("--recurse --recursive -recurse", "--prefix"),
  ...mapWords("--count-only", "--count"),
  ...mapWords("--prev-kv", "--prev"),
  ...mapWords("--print-value-only", ""),
});

/** Replaces the options of other programs with proa's. Returns null if the result is not a valid command line. */
export function translateOptions(
  argv: readonly string[],
  accepts: (argv: readonly string[]) => boolean,
): string | null {
  const known = optionSynonyms();
  const line = argv.flatMap((text) => {
    const [name = ""] = text.split("=", 1);
    const replacement = Object.hasOwn(known, name) ? known[name] : undefined;
    if (replacement === undefined) return [text];
    return replacement === "" ? [] : [replacement + text.slice(name.length)];
  });
  const isChanged = line.length !== argv.length || line.some((text, at) => text !== argv[at]);
  return isChanged && accepts(line) ? `proa ${quoteLine(line)}` : null;
}

/**
 * The proa command line that is equivalent to `argv`, ready to paste; null if none is known. `typed` are the command's
 * words in `argv`, and `accepts` tests whether a command line is valid.
 */
export function equivalentCommand(
  argv: readonly string[],
  typed: readonly string[],
  accepts: (argv: readonly string[]) => boolean,
): string | null {
  const known = synonyms();
  for (const count of [2, 1]) {
    const words = typed.slice(0, count);
    const name = words.join(" ").toLowerCase();
    const replacement = words.length === count && Object.hasOwn(known, name) ? known[name] : undefined;
    if (replacement === undefined) continue;
    const [command = [], options = []] = replacement.split(" … ").map((part) => part.split(" "));
    const line = [...replaceWords(argv, words, command), ...options];
    if (replacement !== settingsCommand && accepts(line)) return `proa ${quoteLine(line)}`;
    if (accepts([...command, "--help"])) return `proa ${command.join(" ")}`;
  }
  for (const count of [1, 2]) {
    const words = typed.slice(0, count);
    const lower = words.map((word) => word.toLowerCase());
    const line = replaceWords(argv, words, lower);
    if (lower.join() !== words.join() && accepts(line)) return `proa ${quoteLine(line)}`;
  }
  return null;
}

/** Replaces the first of `words` in `argv` with `replacement` and drops the others. Options between them stay. */
function replaceWords(
  argv: readonly string[],
  words: readonly string[],
  replacement: readonly string[],
): readonly string[] {
  const remaining = [...words];
  return argv.flatMap((text) => {
    if (text !== remaining[0]) return [text];
    const isFirst = remaining.length === words.length;
    remaining.shift();
    return isFirst ? replacement : [];
  });
}

function mapWords(words: string, replacement: string): Readonly<Record<string, string>> {
  return Object.fromEntries(words.split(" ").map((word) => [word, replacement]));
}

function inGroup(group: string, subcommands: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(subcommands).map(([word, subcommand]) => [`${group} ${word}`, `${group} ${subcommand}`]),
  );
}

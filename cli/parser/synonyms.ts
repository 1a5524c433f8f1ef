/** Words of etcdctl, redis-cli, kubectl, consul and shells, and the commands that do the same here. */
import { quoteLine } from "../../src/lib/shell_quote.ts";

/** Carries no arguments over, because a compaction revision is not a setting. */
const settings = "cluster set";

/**
 * Keyed by lower-case words. These are suggestions, not aliases, so that scripts use one name per command. Text after …
 * is appended to the line.
 */
const synonyms = (): Readonly<Record<string, string>> => ({
  ...each("set write", "kv put"),
  ...each("setnx", "kv put … --if-absent"),
  ...each("read fetch cat mget exists", "kv get"),
  ...each("delete rm remove unset unlink", "kv del"),
  ...each("keys list scan range dir", "kv ls"),
  ...each("dbsize count", "kv ls … --count"),
  ...each("subscribe psubscribe monitor follow", "kv watch"),
  ...each("incr incrby", "kv incr"),
  ...each("decr", "kv incr … --by -1"),
  ...each("txn multi transaction", "kv txn"),
  ...each("batch pipeline", "kv batch"),
  ...each("export dump", "kv export"),
  ...each("import load", "kv import"),
  ...each("edit", "kv edit"),
  ...each("diff", "kv diff"),
  ...each("revert undo rollback", "kv revert"),
  ...each("use-context", "context use"),
  ...each("history", "kv history"),
  ...each("status info health ping nodes endpoint alarm cluster-info", "cluster status"),
  ...each("top", "cluster status … --watch"),
  ...each("members member", "cluster members"),
  ...each("compact compaction defrag", settings),
  ...each("move-leader step-down transfer", "leader transfer"),
  ...each("up start", "demo up"),
  ...each("down stop", "demo down"),
  ...each("logs", "demo logs"),
  ...each("kill", "demo kill"),
  ...each("restart", "demo restart"),
  ...each("pause freeze", "demo pause"),
  ...each("resume unpause", "demo resume"),
  ...each("partition split isolate", "demo partition"),
  ...each("heal", "demo heal"),
  ...each("serve server agent daemon run", "node start"),
  ...each("backup save", "snapshot save"),
  ...each("restore", "snapshot restore"),
  ...each("mutex flock acquire elect", "lock"),
  ...each("ttl expire", "lease ttl"),
  ...each("benchmark", "bench"),
  "endpoint status": "cluster status",
  "endpoint health": "cluster status",
  "member list": "cluster members",
  "member add": "cluster add",
  "member remove": "cluster remove",
  "member promote": "cluster promote",
  ...below("kv", {
    ...each("set write", "put"),
    ...each("read show cat", "get"),
    ...each("delete rm remove", "del"),
    ...each("list keys scan range", "ls"),
    ...each("subscribe", "watch"),
    ...each("load", "import"),
    ...each("dump", "export"),
    ...each("undo rollback", "revert"),
    decr: "incr … --by -1",
    count: "ls … --count",
  }),
  ...below("cluster", {
    ...each("info health show nodes", "status"),
    ...each("ls list member", "members"),
    ...each("rm delete", "remove"),
    ...each("join", "add"),
  }),
  ...below("leader", { ...each("get status info ls", "show"), ...each("move set change step-down", "transfer") }),
  ...below("demo", {
    ...each("stop end halt quit shutdown delete rm", "down"),
    ...each("start run begin create", "up"),
    ...each("ps ls list info", "status"),
    ...each("log tail", "logs"),
    ...each("freeze suspend", "pause"),
    ...each("unpause continue thaw", "resume"),
    ...each("cut split isolate disconnect", "partition"),
    ...each("slow latency", "delay"),
    ...each("lose loss", "drop"),
    ...each("reconnect mend repair", "heal"),
  }),
  ...below("node", { ...each("run up serve join", "start") }),
  ...below("snapshot", {
    ...each("create take backup dump export", "save"),
    ...each("status show inspect", "info"),
    ...each("load import", "restore"),
  }),
  ...below("lease", {
    ...each("create new add", "grant"),
    ...each("keep-alive renew refresh", "keepalive"),
    ...each("delete rm del", "revoke"),
    ...each("list", "ls"),
    ...each("timetolive show get info", "ttl"),
  }),
  ...below("context", { ...each("list", "ls"), ...each("create", "add"), ...each("delete del remove", "rm") }),
  ...below("wait", { ...each("up healthy serving", "ready") }),
});

/** Options of those programs and their proa equivalents; empty if proa does the same by default. */
const optionSynonyms = (): Readonly<Record<string, string>> => ({
  ...each("-w --write-out --format", "--output"),
  ...each("--endpoint --server --http-addr -http-addr", "--endpoints"),
  ...each("--command-timeout --request-timeout --dial-timeout", "--timeout"),
  ...each("--recurse --recursive -recurse", "--prefix"),
  ...each("--count-only", "--count"),
  ...each("--prev-kv", "--prev"),
  ...each("--print-value-only", ""),
});

/** Replaces the options of other programs with proa's. Returns null if the result is not a valid command line. */
export function withOwnOptions(argv: readonly string[], accepts: (argv: readonly string[]) => boolean): string | null {
  const known = optionSynonyms();
  const line = argv.flatMap((text) => {
    const [name = ""] = text.split("=", 1);
    const meant = Object.hasOwn(known, name) ? known[name] : undefined;
    if (meant === undefined) return [text];
    return meant === "" ? [] : [meant + text.slice(name.length)];
  });
  const isChanged = line.length !== argv.length || line.some((text, at) => text !== argv[at]);
  return isChanged && accepts(line) ? `proa ${quoteLine(line)}` : null;
}

/**
 * The proa command line that is equivalent to `argv`, ready to paste; null if none is known. `typed` are the command's
 * words in `argv`, and `accepts` tests whether a command line is valid.
 */
export function meantLine(
  argv: readonly string[],
  typed: readonly string[],
  accepts: (argv: readonly string[]) => boolean,
): string | null {
  const known = synonyms();
  for (const count of [2, 1]) {
    const words = typed.slice(0, count);
    const name = words.join(" ").toLowerCase();
    const meant = words.length === count && Object.hasOwn(known, name) ? known[name] : undefined;
    if (meant === undefined) continue;
    const [command = [], options = []] = meant.split(" … ").map((part) => part.split(" "));
    const line = [...replaceWords(argv, words, command), ...options];
    if (meant !== settings && accepts(line)) return `proa ${quoteLine(line)}`;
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

/** Replaces the first of `words` in `argv` with `meant` and drops the others. Options between them stay. */
function replaceWords(argv: readonly string[], words: readonly string[], meant: readonly string[]): readonly string[] {
  const left = [...words];
  return argv.flatMap((text) => {
    if (text !== left[0]) return [text];
    const isFirst = left.length === words.length;
    left.shift();
    return isFirst ? meant : [];
  });
}

function each(words: string, meant: string): Readonly<Record<string, string>> {
  return Object.fromEntries(words.split(" ").map((word) => [word, meant]));
}

function below(group: string, verbs: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(verbs).map(([word, verb]) => [`${group} ${word}`, `${group} ${verb}`]));
}

/** `proa kv`: reading and writing keys. */
import { command, flag, option, optional, optionOr, repeatable, required, valueSource } from "../../parser/command.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { keyEncoding } from "../../input/key_encoding.ts";
import { allowEmptyPrefix, allowUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import {
  choice,
  integer,
  requestIdText,
  revisionMessage,
  signedInteger,
  text,
  timeToLive,
} from "../../parser/values.ts";
import { atOption, revisionNumber, revisionOrMoment } from "./time_options.ts";

const consistency = optionOr(
  "level",
  choice("linearizable", "lease", "stale"),
  "linearizable",
  "linearizable: sees every acknowledged write; lease: the same without a quorum round trip, assuming bounded " +
    "clock drift; stale: the local state of the contacted node",
);

/** The option `--request-id` of a command that writes. */
export const requestId = option(
  "id",
  requestIdText,
  "repeat the request with this id, from the message of exit 4; it is applied at most once",
);

/** The option `--message` of a command that writes keys. */
export const message = option(
  "text",
  revisionMessage,
  "why the keys are written; kv history shows it beside the author",
  { short: "m" },
);

const keyOrRange = optional(text, "one key; omit it for a range");
const ifRev = option("revision", integer(1), "only if the key was last changed at this revision, else exit 6");
const allowEmptyDeletion = flag("accept a delete with an empty prefix or start, which covers every key");
const file = optionOr("path", pathText, "-", "the input file; - is stdin", "f");

const put = command({
  path: ["kv", "put"],
  negativeAnswers: ["PRECONDITION_FAILED"],
  inSpace: true,
  summary: "Write a value",
  description:
    "Returns when the write is durable on a majority of nodes and applied. If a response is lost, the write is " +
    "retried under a request id, so it is applied at most once. If the outcome is still unknown at the timeout " +
    "(exit 4), repeat the command with the --request-id from the message. --ttl grants a lease for this key " +
    "alone, which ends when the key is deleted or put again. A put without --ttl or --lease detaches the key " +
    "from its lease.",
  args: {
    key: required(text, "1 byte to 8 KiB"),
    value: valueSource("0 bytes to 1 MiB; - for stdin, @FILE for a file unless it follows --"),
  },
  options: {
    ifAbsent: flag("only if the key does not exist, else exit 6"),
    ifRev,
    ttl: option("duration", timeToLive, "delete the key after this time, such as 30s, 12h or 7d: from 1s to 3650d"),
    lease: option("id", integer(1), "attach the key to this lease; exit 5 if it does not exist"),
    message,
    requestId,
    keyEncoding,
  },
  examples: [
    { command: "proa kv put greeting hello", description: "one value" },
    { command: "proa kv put config @app.toml", description: "the bytes of a file" },
    { command: "date | proa kv put now -", description: "stdin, with its newline" },
    { command: "proa kv put lock mine --if-absent", description: "only the first one wins; the others exit with 6" },
    { command: "proa kv put session/ada here --ttl 30s", description: "gone after 30 seconds, unless it is put again" },
    { command: "proa kv put -- offset -5", description: "a value that looks like an option" },
  ],
});

const get = command({
  path: ["kv", "get"],
  endsWithReader: true,
  readsOnly: true,
  negativeAnswers: ["NOT_FOUND"],
  inSpace: true,
  summary: "Print a value",
  description:
    "Prints the exact bytes. At a terminal, adds a newline and shows unprintable bytes as \\xNN unless --raw is " +
    "given. Exits with 5 if the key does not exist. With --prefix, prints keys and values like kv ls --values.",
  args: { key: optional(text, "the key; omit it with --prefix") },
  options: {
    prefix: prefixOption("all keys with this prefix; without a value, the key argument is the prefix"),
    raw: flag("write raw bytes even to a terminal"),
    rev: option("revision", revisionNumber, "the value that the key had at this revision"),
    at: atOption("the value at this time"),
    default: option("text", text, "print this if the key does not exist, and exit with 0"),
    consistency,
    keyEncoding,
  },
  examples: [
    { command: "proa kv get greeting", description: "the value" },
    { command: "proa kv get greeting --json", description: "with its revisions" },
    { command: "proa kv get config/ --prefix", description: "all keys below config/, with their values" },
    { command: "proa kv get greeting --rev 41", description: "an earlier value; exit 5 if it is compacted" },
    { command: "proa kv get greeting --at 10m", description: "the value ten minutes ago" },
    { command: "proa kv get image > image.png", description: "any bytes" },
    { command: "proa kv get workers --default 4", description: "the value, or 4 if the key is missing" },
    {
      command: "proa kv get greeting --consistency lease",
      description: "without a quorum round trip, while clock drift stays within its bound",
    },
    {
      command: "proa kv get greeting --consistency stale -e 127.0.0.1:5002",
      description: "the local state of one node",
    },
  ],
});

const incr = command({
  path: ["kv", "incr"],
  readsThenWrites: true,
  inSpace: true,
  summary: "Add to a number, and print the sum",
  description:
    "The value is a decimal 64-bit integer, and a missing key counts as 0. Concurrent and retried increments " +
    "each count once. The key keeps its lease. Exits with 6 and changes nothing if the value is not an integer " +
    "or the sum overflows. If the outcome is unknown (exit 4), repeat the command with the --request-id from " +
    "the message.",
  args: { key: required(text, "the key") },
  options: {
    by: optionOr("number", signedInteger, "1", "how much to add; may be negative"),
    requestId,
    keyEncoding,
  },
  examples: [
    { command: "proa kv incr visits", description: "1 the first time, then 2" },
    { command: "proa kv incr stock --by -3", description: "subtract three" },
    { command: "id=$(proa kv incr next-id)", description: "a number that no other client gets" },
  ],
});

const del = command({
  path: ["kv", "del"],
  negativeAnswers: ["NOT_FOUND", "PRECONDITION_FAILED"],
  inSpace: true,
  summary: "Delete a key, or a range of keys",
  description:
    "A range is deleted atomically, in one revision. At an interactive shell, proa asks before deleting every key. " +
    "At a terminal, it prints the command that undoes the deletion of a range. Exits with 5 if there is nothing to delete, unless " +
    "--ignore-missing is given. Deleting a range keeps the entries of etcd locks, and exits with 6 if a key may belong to an etcd election.",
  args: { key: keyOrRange },
  options: {
    ifRev,
    prefix: prefixOption("all keys with this prefix; without a value, the key argument is the prefix"),
    start: option("key", text, "the first key of a range"),
    end: option("key", text, "the end of the range, exclusive"),
    dryRun: flag("list the keys that would be deleted"),
    allowEmptyPrefix,
    allowUnseparatedPrefix,
    yes: flag("do not ask before deleting every key", "y"),
    ignoreMissing: flag("exit with 0 when there is nothing to delete"),
    message,
    requestId,
    keyEncoding,
  },
  examples: [
    { command: "proa kv del greeting", description: "one key" },
    { command: "proa kv del greeting --if-rev 42", description: "only if it has not changed since" },
    { command: "proa kv del --prefix session/", description: "all keys below session/" },
    { command: "proa kv del --start a --end c", description: "from a (inclusive) to c (exclusive)" },
  ],
});

const ls = command({
  path: ["kv", "ls"],
  endsWithReader: true,
  readsOnly: true,
  inSpace: true,
  summary: "List keys in byte order",
  description:
    "Prints one key per line, with unprintable bytes as \\xNN. JSON output includes values and revisions. A long " +
    "listing is read in pages, all at the revision of the first page. --output jsonl prints keys as their pages " +
    "arrive.",
  args: { prefix: optional(text, "only keys with this prefix") },
  options: {
    prefix: prefixOption("the same as the argument"),
    start: option("key", text, "the first key of a range"),
    end: option("key", text, "the end of the range, exclusive"),
    limit: option("number", integer(1, 0xffff_ffff), "at most this many keys; prints a note if there are more"),
    depth: option("levels", integer(1), "show this many levels below the prefix; deeper keys appear as one name/", {
      short: "d",
    }),
    search: option("text", text, "only the keys that contain this text, ignoring the case of ASCII letters"),
    values: flag("print the value after each key, with a tab between"),
    keysOnly: flag("leave values out of JSON"),
    count: flag("print only how many keys there are"),
    rev: option("revision", revisionNumber, "the keys as they were at this revision"),
    at: atOption("the keys at this time"),
    consistency,
    keyEncoding,
  },
  examples: [
    { command: "proa kv ls", description: "every key" },
    { command: "proa kv ls app/ --depth 1", description: "one level, like a directory" },
    { command: "proa kv ls --search password", description: "the keys that you may read with this word in their name" },
    { command: "proa kv ls session/ --values", description: "keys below session/, with their values" },
    { command: "proa kv ls app/ --values --at 09:00", description: "app/ at nine o'clock today, in local time" },
    { command: "proa kv ls session/ --count", description: "how many keys are below session/" },
    {
      command: "proa kv ls --limit 100 --json",
      description: "the first hundred; the field next is the start key of the next page",
    },
    { command: 'proa kv ls --start "$next" --key-encoding percent', description: "the next page" },
    { command: "proa kv ls --output jsonl | jq -r .key", description: "one JSON object per line" },
  ],
});

const batch = command({
  path: ["kv", "batch"],
  writesManyKeys: true,
  inSpace: true,
  summary: "Run many operations, one per line, on one connection",
  description:
    "Each line is a JSON object with op put, get or del, or one of: put KEY VALUE, get KEY, del KEY. If a line " +
    "has tabs, they separate its fields and quotes are literal. Otherwise spaces separate the fields, and " +
    "quotes group them. \\xNN, \\t, \\n and \\\\ are escapes, and # begins a comment line. Lines are applied in " +
    "order, but not atomically. Each prints ok, a value or an error. The exit status is that of the most " +
    "serious failure: unknown outcome, not applied, malformed, failed condition, missing key. --timeout applies " +
    "to each request.",
  options: {
    file,
    stopOnError: flag("run one line at a time, and stop at the first failure"),
    allowEmptyPrefix: allowEmptyDeletion,
    allowUnseparatedPrefix,
  },
  timeLimit: "step",
  examples: [
    {
      command: "printf 'put\\ta\\t1\\nput\\tb\\t2\\nget\\ta\\n' | proa kv batch",
      description: "two puts and a get, tab-separated",
    },
    { command: "proa kv batch -f changes.jsonl --json", description: "a result in JSON for every line" },
    {
      command: `echo '{"op":"put","key":"a","value":"1","if_absent":true}' | proa kv batch`,
      description: "with a condition; if_rev works too, and del takes prefix, start and end",
    },
    { command: "proa kv batch -f steps.jsonl --stop-on-error", description: "stop at the first failure" },
  ],
});

const history = command({
  path: ["kv", "history"],
  endsWithReader: true,
  readsOnly: true,
  negativeAnswers: ["NOT_FOUND"],
  inSpace: true,
  summary: "Show who changed a key or a prefix, and when",
  description:
    "For a key, prints the revision, put or del, and the value of each retained version, newest first. A terminal " +
    "and --json also show the second, the author and the message of each write, if they are known. With --prefix or --diff, " +
    "prints each revision with its time, its author, its message and its keys, and marks deployments and rollbacks. In a pipe, --prefix " +
    "prints a line for each change: the revision, the time, the author, put or del, the key and the command that undoes the revision, " +
    "separated by tabs. With --deployments, the fields are the number, the status, the revision, the time, the author, the prefix " +
    "and the message. Cluster settings control how much history is retained (proa cluster set). Exits with 5 if " +
    "there is none.",
  args: { key: optional(text, "the key; omit it with --prefix") },
  options: {
    prefix: prefixOption("all keys with this prefix; without a value, the key argument is the prefix"),
    since: option(
      "time",
      revisionOrMoment,
      "only from this time on, such as 1h or '2026-03-01 14:30', or from this revision; a write whose time is unknown is listed",
    ),
    until: option("time", revisionOrMoment, "only up to this time or revision"),
    author: option("user", text, "only the changes of this user; lease:expiry selects expired leases"),
    diff: flag("show how the values changed"),
    deployments: flag("list only the kept deployments, one line each"),
    limit: option("number", integer(1, 0xffff_ffff), "at most this many revisions; prints a note if there are more"),
    below: option("revision", integer(1), "only versions older than this revision"),
    consistency,
    keyEncoding,
  },
  examples: [
    { command: "proa kv history greeting", description: "all retained versions" },
    { command: "proa kv history greeting --limit 1", description: "the latest put or delete" },
    { command: "proa kv history greeting --json", description: "with values, versions, times and authors" },
    { command: "proa kv history --prefix app/ --limit 20", description: "the last 20 changes under app/" },
    { command: "proa kv history --prefix app/ --deployments", description: "the applies that can be restored" },
    { command: "proa kv history --prefix app/ --since 1h --diff", description: "what changed in the last hour" },
    { command: "proa kv history --prefix '' --author ada", description: "everything that one user changed" },
  ],
});

const txn = command({
  path: ["kv", "txn"],
  negativeAnswers: ["PRECONDITION_FAILED"],
  inSpace: true,
  summary: "Run an if/then/else transaction",
  description:
    "Runs the then operations if all comparisons hold, otherwise the else operations, atomically and in one " +
    "revision. A transaction has at most 128 comparisons and 128 operations per branch, and cannot put a key " +
    "twice. Comparisons: if value KEY = TEXT; if version, create_revision, mod_revision or lease KEY = NUMBER; " +
    "if exists KEY; if missing KEY; if every TARGET PREFIX = OPERAND; if any PREFIX; if none PREFIX. The " +
    "relations are = != < >. Operations: then or else, followed by put KEY VALUE, put-lease ID KEY VALUE, get " +
    "KEY, del KEY, del-prefix PREFIX or range PREFIX. Fields are separated and escaped as in kv batch. The " +
    "input may also be the JSON of POST /v1/txn. Prints then or else, and one line for " +
    "each operation. Exits with 6 if a comparison fails and there is no else branch.",
  options: {
    file,
    must: flag("exit with 6 also if an else branch ran"),
    allowEmptyPrefix: allowEmptyDeletion,
    allowUnseparatedPrefix,
    requestId,
  },
  examples: [
    {
      command: "printf 'if value lock = free\\nthen put lock mine\\nelse get lock\\n' | proa kv txn",
      description: "takes a lock, or shows its holder",
    },
    {
      command: `printf 'if missing a\\nthen put a 1\\nthen put "b c" 1\\n' | proa kv txn`,
      description: "both keys, or exit 6",
    },
    { command: "proa kv txn -f move.json --json", description: "from a file, with every result" },
  ],
});

const edit = command({
  path: ["kv", "edit"],
  readsThenWrites: true,
  inSpace: true,
  summary: "Edit a value in a text editor",
  description:
    "Opens the value in PROA_EDITOR, VISUAL, EDITOR or vi, and saves it by compare-and-set. A missing key is created. " +
    "If another client changed the key meanwhile, exits with 6 and keeps the edited text in a file. " +
    "The key keeps its lease, and a value without a final newline does not gain one. --timeout applies to each request.",
  args: { key: required(text, "the key") },
  options: { message, keyEncoding },
  timeLimit: "step",
  examples: [
    { command: "proa kv edit app/config.yaml", description: "the extension selects the editor's highlighting" },
  ],
});

const span = {
  prefix: prefixOption("all keys with this prefix"),
  start: option("key", text, "the first key of a range"),
  end: option("key", text, "the end of a range, exclusive"),
  rev: option("revision", revisionNumber, "the older revision", {
    defaultText: "the previous version of a key, or the previous deployment of a prefix",
  }),
  at: atOption("instead of --rev"),
  until: option("revision", revisionOrMoment, "the newer revision, or a time as for --at", {
    defaultText: "the current revision",
  }),
  keyEncoding,
};

const diff = command({
  path: ["kv", "diff"],
  endsWithReader: ({ exitCode }) => exitCode !== true,
  readsOnly: true,
  negativeAnswers: ["CHECK_FAILED"],
  inSpace: true,
  summary: "Show what changed since a deployment, a revision or a time",
  description:
    "Marks added keys with +, changed keys with ~ and deleted keys with -. Exits with 5 if the history does not reach back that far.",
  args: { key: keyOrRange },
  options: {
    ...span,
    deployment: repeatable(
      "number",
      integer(1),
      "instead of --rev, a deployment of --prefix; a second one is instead of --until",
    ),
    keysOnly: flag("omit the values"),
    exitCode: flag("exit with 7 if there are differences"),
  },
  examples: [
    { command: "proa kv diff app/port", description: "the last change of a key" },
    { command: "proa kv diff --prefix app/", description: "the changes since the previous deployment" },
    { command: "proa kv diff --prefix app/ --deployment 3 --deployment 5", description: "from deployment 3 to 5" },
    { command: "proa kv diff --prefix app/ --rev 41", description: "all changes under app/ since revision 41" },
    { command: "proa kv diff --prefix app/ --at 1h --until 30m", description: "the changes of half an hour" },
  ],
});

const revert = command({
  path: ["kv", "revert"],
  readsThenWrites: true,
  inSpace: true,
  summary: "Restore keys to an earlier deployment, revision or time",
  description:
    "Undoes the changes that kv diff shows, by new writes: restores old values and deletes added keys. " +
    "With only --prefix, restores the deployment that the one in effect has replaced, and exits with 6 if that would take back a hotfix. " +
    "All or nothing: if a key has been given another value after --until, exits with 6 and writes nothing. " +
    "The keys of locks, and keys whose old lease has ended, are listed and left alone. " +
    "One revision holds up to 10,000 keys and 7.5 MiB. Exits with 5 if no key matches at either revision. " +
    "--timeout applies to each request.",
  args: { key: keyOrRange },
  options: {
    ...span,
    deployment: option("number", integer(1), "instead of --rev, a deployment of --prefix that kv history lists"),
    noFailOnHotfix: flag("restore a deployment also over hotfixes"),
    atomic: flag("revert all keys in one revision, or none; this is the default"),
    noAtomic: flag("revert the keys that can be reverted, in several revisions if necessary; exit 6 if a key remains"),
    ignoreMissing: flag("exit with 0 when no key matches"),
    allowEmptyPrefix,
    allowUnseparatedPrefix,
    message,
    asDeployment: flag("keep kv apply from reporting the revert as a hotfix, unless it restores a hotfix"),
    dryRun: flag("list the keys that would change"),
    values: flag("with --dry-run, show the old and the new values; they may be secrets"),
    yes: flag("do not ask before reverting every key", "y"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa kv revert app/port", description: "undo the last put or delete of a key" },
    {
      command: "proa kv revert --prefix app/",
      description: "restore the previous deployment; again, the one before it",
    },
    { command: "proa kv revert --prefix app/ --deployment 3", description: "restore deployment 3" },
    { command: "proa kv revert --prefix app/ --at 2m", description: "undo the last two minutes under app/" },
    { command: "proa kv revert --prefix app/ --rev 41", description: "make app/ what it was at revision 41" },
    {
      command: "proa kv revert --prefix app/ --rev 41 --until 42",
      description: "undo revision 42, and keep the later changes of other keys",
    },
  ],
});

export const kvCommands = [put, get, del, ls, incr, history, edit, diff, revert, txn, batch];

/** `proa kv`, the verbs that go on: changes as they happen, and many keys out and in. */
import { command, flag, option, optional, optionOr } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { keyEncoding } from "../../input/key_encoding.ts";
import { keyOrPrefix, prefixOption } from "../../parser/key_prefix.ts";
import { choice, duration, integer, text } from "../../parser/values.ts";

const watch = command({
  path: ["kv", "watch"],
  inSpace: true,
  summary: "Print changes as they happen",
  description:
    "Every change of a key, a prefix, a range or of everything, once and in order, from now on or from any revision that is kept; continues across lost connections and changes of leader. " +
    "--initial first prints all keys as they were at one revision, and then every change after it: none is missing, and none comes twice. " +
    "A line has the revision, put or delete, the key and the value, between tabs, unprintable bytes as \\xNN. " +
    "With --cursor a later run goes on where this one ended: events that were being handled when it was killed come again; with --initial only a run without a cursor begins with the existing keys. " +
    "Exits with 5 where the changes are compacted, or where the store is at an older revision: it was created anew, or restored from an older snapshot. " +
    "--exec runs a shell command for each event, one after another. It reads the event as JSON on stdin, and finds PROA_EVENT, PROA_REVISION, PROA_KEY and PROA_VALUE in its environment. " +
    "Any key and any value, also binary or of a mebibyte, is in the files that PROA_KEY_FILE and PROA_VALUE_FILE name while the command runs; a variable exists only where it holds all of it. " +
    "When the command fails, it is tried again as often as --retries says, and no later event comes before; after the last try watch ends with 7. " +
    "Signals go to the command, too, and watch ends when it has ended; when watch is killed, the command is killed too. With --timeout both end after that time, with 124.",
  args: { key: optional(text, "one key; leave it out for a range, or for everything") },
  options: {
    prefix: prefixOption("all keys that begin with this, or with the key that stands before it"),
    start: option("key", text, "all keys from this one on"),
    end: option("key", text, "with --start: up to this key, without it"),
    from: option("revision", integer(1), "begin with the changes of this revision"),
    initial: flag("begin with a put for each key that is there, then go on with every change after that"),
    only: option("kind", choice("put", "delete"), "only puts, or only deletes"),
    prev: flag("also what each key was before"),
    count: option("number", integer(1), "end after so many events"),
    cursor: option("path", text, "keep in this file how far it is, and go on there"),
    exec: option("command", text, "run this for each event instead of printing it"),
    retries: optionOr("number", integer(0), "0", "with --exec: how often a command that failed is tried again"),
    retryPause: optionOr("duration", duration, "1s", "with --retries: how long to wait before each try"),
    keyEncoding,
  },
  timeLimit: "step",
  examples: [
    { command: "proa kv watch --prefix config/", does: "what changes below config/ from now on" },
    {
      command: "proa kv watch greeting --from 1 --count 1",
      does: "the first change of a key that is kept, or the next one",
    },
    { command: "proa kv watch --prefix config/ --initial", does: "what is below config/, then what changes there" },
    { command: "proa kv watch --prev --output jsonl | jq -c .", does: "JSON, with what was there before" },
    {
      command: "proa kv watch --prefix jobs/ --only put --cursor ./jobs.cursor --exec './run-job'",
      does: "a command for each put, at least once each, over restarts",
    },
    {
      command: `proa kv watch app.toml --initial --retries 5 --exec 'install -m 644 "$PROA_VALUE_FILE" /etc/app.toml'`,
      does: "a file that follows a key, whatever its size",
    },
  ],
  run: async ({ args, options }, context) =>
    (await import("./watch.ts")).watch({ ...options, ...keyOrPrefix({ ...args, ...options }, "watch") }, context),
});

const exportKeys = command({
  path: ["kv", "export"],
  inSpace: true,
  summary: "Write keys and values as JSON, a line each",
  description:
    "All of it as it was at one revision, read in pages: what is written meanwhile does not show. The first line names the revision, the last one how many keys there are, " +
    "so that an export that was cut off is recognised. Bytes that are no text are in base64. Leases and older versions are not in it.",
  args: {},
  options: {
    prefix: prefixOption("only keys that begin with this"),
    rev: option("revision", integer(1), "the keys as they were at this revision"),
    keyEncoding,
  },
  examples: [
    { command: "proa kv export > backup.jsonl", does: "every key" },
    {
      command: "proa kv export --prefix config/ | proa kv import -e 10.0.0.1:5001",
      does: "from one cluster into another",
    },
  ],
  run: async ({ options }, context) => {
    const { exportKeys } = await import("./export.ts");
    const { prefix } = keyOrPrefix({ key: undefined, prefix: options.prefix }, "export");
    await exportKeys({ ...options, prefix }, context);
  },
});

const importKeys = command({
  path: ["kv", "import"],
  inSpace: true,
  summary: "Write the keys of a file: of an export, another store, a table or JSON",
  description:
    "Takes what kv export writes; the JSON of etcdctl get -w json and of consul kv export; tables with a header, CSV or TSV; JSON; and .env files (docs/guides/importing.md). " +
    "The form is recognised, or named with --from. Lines and lists of JSON, and tables, have key and value, or key_b64 and value_b64, and the fields of kv batch: ttl, if_absent and if_rev. " +
    "Of any other JSON object each name is a key: a text is stored as it is, and a number, a list or an object as its JSON. " +
    "Blanks around a cell without quotes are not part of it. Works in bounded memory. Keys that are not in the input stay as they are; those that were attached to a lease are attached to none. " +
    "It is no transaction: when it fails, a part is written, and it may be repeated from the beginning. --timeout is for each message.",
  args: { url: optional(text, "with --from etcd: a client URL of an etcd that runs, such as http://10.0.0.1:2379") },
  options: {
    file: optionOr("path", pathText, "-", "the file; - is stdin", "f"),
    from: option(
      "form",
      choice("proa", "etcd", "consul", "json", "csv", "tsv", "env"),
      "what the file is, where it is not recognised: proa, etcd, consul, json, csv, tsv or env",
    ),
    prefix: prefixOption("with the URL of an etcd: only keys that begin with this"),
    follow: flag("with the URL of an etcd: go on with every change there, until Ctrl-C"),
    delete: flag(
      "with the URL of an etcd: also delete the keys here, those with --prefix alone where it is given, that are not there",
    ),
    ifAbsent: flag("leave keys alone that exist already, and count them"),
    dryRun: flag("check the whole file, show its first keys and how many there are, and write nothing"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa kv import -f backup.jsonl", does: "every key of an export" },
    { command: `etcdctl get --prefix "" -w json | proa kv import`, does: "every key of etcd" },
    {
      command: "proa kv import --from etcd http://10.0.0.1:2379 --follow",
      does: "an etcd that runs, and what changes there",
    },
    { command: "proa kv import -f prices.csv --dry-run", does: "what a spreadsheet would write" },
    { command: `echo '{"key":"a","value":"1"}' | proa kv import --if-absent`, does: "one key, unless it is there" },
  ],
  run: async ({ args: { url }, options }, context) => {
    if (url !== undefined) {
      if (options.from !== "etcd" || options.file !== "-") throw onlyFromEtcd(url);
      return (await import("./import_etcd.ts")).importFromEtcd(
        { ...options, url, prefix: options.prefix === true ? undefined : options.prefix },
        context,
      );
    }
    if (options.follow || options.delete || options.prefix !== undefined) throw onlyFromEtcd("URL");
    return (await import("./import.ts")).importKeys(options, context);
  },
});

function onlyFromEtcd(url: string): ProaError {
  return new ProaError("USAGE", "Cannot import: a URL, --follow, --delete and --prefix belong to an etcd that runs", {
    hint: `proa kv import --from etcd ${url}; a file is named with -f`,
  });
}

export const kvStreamCommands = [watch, exportKeys, importKeys];

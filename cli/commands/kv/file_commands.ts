/** The subcommands of `proa kv` that read or write files: export, import and apply. */
import { command, flag, option, optional, repeatable, rest } from "../../parser/command.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { keyEncoding } from "../../input/key_encoding.ts";
import { allowEmptyPrefix, allowUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { choice, integer, requestIdText, text } from "../../parser/values.ts";
import { message } from "./commands.ts";

const exportKeys = command({
  path: ["kv", "export"],
  endsWithReader: true,
  readsOnly: true,
  inSpace: true,
  summary: "Export keys as JSON lines, nested JSON, YAML, .env or files",
  description:
    "Reads all keys at one revision, without history, leases or locks. The default format, jsonl, holds any " +
    "bytes and ends with a key count, so an import detects truncation. The other formats omit --prefix from the " +
    "names, and fail with the name of a key that they cannot hold. JSON and YAML have the types that an apply has recorded.",
  args: {
    path: optional(
      pathText,
      "the file or directory to write; an existing file must be empty or have the same format; default: stdout",
    ),
  },
  options: {
    format: option("format", choice("jsonl", "json", "yaml", "env", "dir"), "jsonl, json, yaml, env or dir", {
      defaultText: "by the path's extension, else jsonl",
    }),
    prefix: prefixOption("only keys with this prefix"),
    rev: option("revision", integer(1), "the keys as they were at this revision"),
    keyEncoding,
    allowUnseparatedPrefix,
    ignoreMissing: flag("write an empty export if no key has the prefix"),
  },
  examples: [
    { command: "proa kv export > backup.jsonl", description: "every key" },
    { command: "proa kv export --prefix app/ --format yaml", description: "a nested document" },
    { command: "proa kv export --prefix app/ config/", description: "one file for each key" },
    {
      command: "proa kv export --prefix config/ | proa kv import -e 10.0.0.1:5001",
      description: "from one cluster into another",
    },
  ],
});

const importFormats = [
  "proa",
  "etcd",
  "consul",
  "json",
  "yaml",
  "toml",
  "ini",
  "properties",
  "env",
  "csv",
  "tsv",
] as const;

const from = option("format", choice(...importFormats), importFormats.join(", "), {
  defaultText: "by the file name, else by the content",
});

const formatOptions = {
  flatten: flag("read JSON or YAML as nested settings, even if it looks like a record or a dump"),
  document: option("document", text, "one document of a YAML stream: its number from 1, or its Kubernetes [KIND/]NAME"),
  keyColumn: option("name", text, "the column of a table that holds the keys"),
  valueColumn: option("name", text, "the column of a table that holds the values"),
  withoutLeases: flag("write the keys that have a lease in their source as permanent keys, instead of skipping them"),
};

const allowShrink = flag("accept an input that deletes more than half of the keys, and more than five");
const yes = flag("accepted for scripts; this command asks no question", "y");

const importKeys = command({
  path: ["kv", "import"],
  readsThenWrites: true,
  writesManyKeys: true,
  inSpace: true,
  summary: "Import keys from a file, a directory or another store",
  description:
    "Reads YAML, TOML, INI, JSON with or without comments, Java properties, .env, CSV, TSV, a directory of files, and the output of kv " +
    "export, etcdctl, consul and kubectl. Nested names are joined by slashes, lists " +
    "are stored as JSON, and a null gives no key, so --delete deletes a stored key of that name. Records and tables have key and value, or key_b64 and " +
    "value_b64, and may have ttl, if_absent and if_rev. An import is not atomic; if it fails, it can be " +
    "repeated. kv apply writes a file in one revision. --timeout applies to each request.",
  args: { path: optional(text, "a file or directory; with --from etcd, also the client URL of a running etcd") },
  options: {
    file: option("path", pathText, "the same as the argument; - is stdin", { short: "f", defaultText: "-" }),
    from,
    prefix: prefixOption("prepend this to every key; with the URL of an etcd, import only keys with this prefix"),
    ...formatOptions,
    follow: flag("with the URL of an etcd: keep copying changes until Ctrl-C"),
    delete: flag("delete the keys under --prefix that are not in the input"),
    allowEmptyPrefix,
    allowEmptyInput: flag("accept an empty input; with --delete, it deletes every key of the prefix"),
    allowShrink,
    allowUnseparatedPrefix,
    yes,
    ifAbsent: flag("skip keys that exist"),
    dryRun: flag("check the input and name the keys that differ from the store, without writing"),
    values: flag("with --dry-run: show the old and the new values; they may be secrets"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa kv import app.yaml --prefix app/ --delete", description: "make app/ equal to the file" },
    { command: "proa kv import -f backup.jsonl", description: "every key of an export" },
    { command: `etcdctl get --prefix "" -w json | proa kv import`, description: "every key of etcd" },
    {
      command: "proa kv import --from etcd http://10.0.0.1:2379 --follow",
      description: "a running etcd and its later changes",
    },
    { command: "proa kv import -f prices.csv --dry-run", description: "a spreadsheet export" },
    {
      command: `echo '{"key":"a","value":"1"}' | proa kv import --if-absent`,
      description: "one key, unless it exists",
    },
  ],
});

const apply = command({
  path: ["kv", "apply"],
  negativeAnswers: ["CHECK_FAILED"],
  readsThenWrites: true,
  writesManyKeys: true,
  inSpace: true,
  summary: "Make a prefix equal to files or directories, in one revision",
  description:
    "Reads the formats of kv import. Writes the keys that differ and deletes the keys that the input lacks or sets to null, all in one " +
    "revision or not at all, and prints the command that undoes it. Locks and keys with a lease are never deleted. " +
    "Several inputs are merged as layers: a later input wins by key, a list is replaced whole, a null removes a key or a " +
    "subtree. A layer may be {} or only comments, but not empty. --from then applies to the inputs whose extension " +
    "names no other format. --json names the source of each key. " +
    "Exits with 6 and writes nothing if it would take back a hotfix, which is a change that no apply has made, delete most keys, " +
    "delete or empty a key for a blank value, or write a key that is stored with a lease. " +
    "Marks added keys with +, changed keys with ~ and deleted keys with -. One apply changes at most 10,000 keys " +
    "and 7.5 MiB. If the outcome is unknown (exit 4), repeat the command with the --request-id from the message. " +
    "--timeout applies to each request.",
  args: { path: rest(pathText, "files or directories, of which a later one takes precedence; - is stdin") },
  options: {
    file: repeatable("path", pathText, "the same as the arguments; may be repeated", { short: "f" }),
    prefix: prefixOption("the keys to replace; it is prepended to every name of the input"),
    dryRun: flag(
      "show the plan and its revision, without writing; fails as the apply would, but checks no quota, alarm or write permission",
    ),
    values: flag("show the old and the new values, also in errors; they may be secrets"),
    exitCode: flag("with --dry-run: exit with 7 if the keys differ from the input"),
    ifRev: option(
      "revision",
      integer(1),
      "apply the plan of this revision, also over hotfixes; exit with 6 if a key has changed since",
    ),
    failOnHotfix: flag("exit with 6 instead of overwriting a hotfix; the default without --if-rev"),
    noFailOnHotfix: flag("overwrite hotfixes"),
    noAdopt: flag("do not mark the hotfixes that have the value of the input as deployed"),
    check: option(
      "command",
      text,
      "run this after the apply; if it fails or is cancelled, undo the deployment, unless it was replaced or has passed a check before",
    ),
    message,
    from,
    ...formatOptions,
    allowEmptyPrefix,
    allowEmptyInput: flag("accept an input without keys, which deletes every key of the prefix"),
    allowShrink,
    allowUnseparatedPrefix,
    yes,
    requestId: option("id", requestIdText, "repeat the apply with this id, from the message of exit 4"),
  },
  programIn: "check",
  timeLimit: "step",
  examples: [
    { command: "proa kv apply app.yaml --prefix app/", description: "make app/ equal to the file" },
    { command: "proa kv apply defaults.yaml prod.yaml --prefix app/", description: "prod.yaml overrides the defaults" },
    {
      command: "sops -d secrets.yaml | proa kv apply defaults.yaml prod.yaml - --prefix app/",
      description: "decrypted secrets as the last layer",
    },
    { command: "proa kv apply app.yaml --prefix app/ --dry-run", description: "the plan for a review, without values" },
    { command: "proa kv apply app.yaml --prefix app/ --if-rev 41", description: "only the plan of revision 41" },
    {
      command: 'proa kv apply app.yaml --prefix app/ --message "Raise the pool"',
      description: "say why, for the history",
    },
    {
      command: "proa kv apply app.yaml --prefix app/ --check ./healthy.sh",
      description: "undo the apply and exit with 7 unless the script succeeds",
    },
    { command: "proa kv apply config/ --prefix app/ --dry-run --exit-code", description: "exit with 7 on drift" },
  ],
});

export const kvFileCommands = [exportKeys, importKeys, apply];

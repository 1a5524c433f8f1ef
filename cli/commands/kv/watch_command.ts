/** `proa kv watch`: following changes. */
import { command, flag, option, optional, optionOr } from "../../parser/command.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { keyEncoding } from "../../input/key_encoding.ts";
import { allowEmptyPrefix, allowUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { choice, duration, integer, text } from "../../parser/values.ts";

export const watchCommand = command({
  path: ["kv", "watch"],
  endsWithReader: ({ exec }) => exec === undefined,
  readsOnly: true,
  inSpace: true,
  summary: "Print changes as they happen",
  description:
    "Prints every change once and in order, across reconnects and leader changes. A line has the revision, put " +
    "or delete, the key and the value, separated by tabs, with unprintable bytes as \\xNN. With --cursor, a " +
    "later run resumes where this one ended and may repeat the last events; --initial then applies only to the " +
    "first run. Exits with 5 if the start revision is compacted or in the future, as after a restore. --exec " +
    "runs a shell command for each event, one at a time. The command gets the event as JSON on stdin, and the " +
    "variables PROA_EVENT, PROA_REVISION, PROA_KEY_FILE and PROA_VALUE_FILE. If the change has an author, the JSON and PROA_AUTHOR name it. PROA_KEY and PROA_VALUE are set if " +
    "they fit in a variable. If the command still fails after --retries, watch exits with 7. Signals are " +
    "forwarded, and the command is killed if watch is killed. --timeout ends both, with exit status 124. " +
    "--write keeps a file equal to the key, or a directory equal to --prefix. If the path ends in .json, .yaml or .yml " +
    "and is no directory, it is one file with the typed document of --prefix. --exec then runs after each batch of " +
    "changed files, and --count counts batches. A burst of changes is collected for up to 5 s, and a retry uses the current keys.",
  args: { key: optional(text, "one key; omit it for a range, or for everything") },
  options: {
    prefix: prefixOption("all keys with this prefix; without a value, the key argument is the prefix"),
    start: option("key", text, "the first key of a range"),
    end: option("key", text, "the end of the range, exclusive"),
    from: option("revision", integer(1), "begin with the changes of this revision"),
    initial: flag("first print the existing keys as puts, then every later change"),
    only: option("kind", choice("put", "delete"), "only puts, or only deletes"),
    prev: flag("include the previous value"),
    count: option("number", integer(1), "end after this many events"),
    cursor: option("path", text, "save the position in this file, and resume from it"),
    write: option("path", pathText, "keep this file, or with --prefix this directory or JSON or YAML file, current"),
    exec: option("command", text, "run this for each event instead of printing it; with --write, after files change"),
    retries: optionOr("number", integer(0), "0", "with --exec: how often to retry a failed command"),
    retryPause: option("duration", duration, "with --retries: how long to wait before each try", { defaultText: "1s" }),
    allowEmpty: flag("with --write: accept a prefix without keys, as an empty document or for --count 1"),
    allowEmptyPrefix,
    allowUnseparatedPrefix,
    keyEncoding,
  },
  timeLimit: "own",
  runsLong: true,
  programIn: "exec",
  examples: [
    { command: "proa kv watch --prefix config/", description: "new changes under config/" },
    {
      command: "proa kv watch greeting --from 1 --count 1",
      description: "the oldest retained change of a key, or the next change",
    },
    { command: "proa kv watch --prefix config/ --initial", description: "the keys under config/, then their changes" },
    { command: "proa kv watch --prev --output jsonl | jq -c .", description: "JSON, with previous values" },
    {
      command: "proa kv watch --prefix jobs/ --only put --cursor ./jobs.cursor --exec './run-job'",
      description: "run a command at least once for each put, across restarts",
    },
    { command: "proa kv watch --prefix app/ --write app.json", description: "keep one typed document current" },
    {
      command: "proa kv watch --prefix nginx/ --write /etc/nginx/conf.d --exec 'nginx -s reload'",
      description: "keep files current, and reload after each change",
    },
  ],
});

/** The subcommands of `proa kv` that edit a value, compare revisions and undo changes. */
import { keyEncoding } from "../../input/key_encoding.ts";
import { command, flag, option, optional, required } from "../../parser/command.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { text } from "../../parser/values.ts";
import { atOption, revisionNumber, revisionOrMoment } from "./time_options.ts";

const edit = command({
  path: ["kv", "edit"],
  inSpace: true,
  summary: "Edit a value in a text editor",
  description:
    "Opens the value in PROA_EDITOR, VISUAL, EDITOR or vi, and saves it by compare-and-set. A missing key is created. " +
    "If another client changed the key meanwhile, exits with 6 and keeps the edited text in a file. " +
    "The key keeps its lease, and a value without a final newline does not gain one. --timeout applies to each request.",
  args: { key: required(text, "the key") },
  options: { keyEncoding },
  timeLimit: "step",
  examples: [
    { command: "proa kv edit app/config.yaml", description: "the extension selects the editor's highlighting" },
  ],
});

const args = { key: optional(text, "one key; omit it for a range") };

const span = {
  prefix: { ...prefixOption("all keys with this prefix"), onRepeat: "reject" as const },
  start: option("key", text, "the first key of a range"),
  end: option("key", text, "the end of a range, exclusive"),
  rev: option("revision", revisionNumber, "the older revision", { defaultText: "for one key, its previous version" }),
  at: atOption("instead of --rev"),
  until: option("revision", revisionOrMoment, "the newer revision, or a time as for --at", {
    defaultText: "the current revision",
  }),
  keyEncoding,
};

const diff = command({
  path: ["kv", "diff"],
  inSpace: true,
  summary: "Show what changed since a revision or a time",
  description:
    "Marks added keys with +, changed keys with ~ and deleted keys with -. Exits with 5 if the history does not reach back that far.",
  args,
  options: { ...span, keysOnly: flag("omit the values"), exitCode: flag("exit with 7 if there are differences") },
  examples: [
    { command: "proa kv diff app/port", description: "the last change of a key" },
    { command: "proa kv diff --prefix app/ --rev 41", description: "all changes under app/ since revision 41" },
    { command: "proa kv diff --prefix app/ --at 1h --until 30m", description: "the changes of half an hour" },
  ],
});

const revert = command({
  path: ["kv", "revert"],
  inSpace: true,
  summary: "Restore keys to an earlier revision or time",
  description:
    "Undoes the changes that kv diff shows, by new writes: restores old values and deletes added keys. " +
    "Skips keys that were changed after --until, keys whose lease has ended, and the keys of locks; lists them and exits with 6. " +
    "A large revert is not atomic, and can be repeated with the same revisions. --timeout applies to each request.",
  args,
  options: {
    ...span,
    dryRun: flag("show the changes that would be attempted"),
    yes: flag("do not ask before reverting every key", "y"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa kv revert app/port", description: "undo the last put or delete of a key" },
    { command: "proa kv revert --prefix app/ --at 2m", description: "undo the last two minutes under app/" },
    { command: "proa kv revert --prefix app/ --rev 41", description: "make app/ what it was at revision 41" },
    {
      command: "proa kv revert --prefix app/ --rev 41 --until 42",
      description: "undo revision 42 and keep later changes",
    },
  ],
});

export const kvEditCommands = [edit, diff, revert];

/** `proa log`: inspects the data directory of a stopped node. */
import { command, option, required } from "../../parser/command.ts";
import { integer, text } from "../../parser/values.ts";

const directory = required(text, "the data directory of a stopped node");

const show = command({
  path: ["log", "show"],
  endsWithReader: true,
  connects: false,
  inSpace: true,
  summary: "Print the Raft log of a stopped node",
  description:
    "Prints one entry per line: index, term, kind, size and commands. Corrupt entries are marked, and reading " +
    "continues. Works on a copy and never writes to the directory. Exits with 9 if the node is running.",
  args: { directory },
  options: {
    from: option("index", integer(1), "the first index"),
    to: option("index", integer(1), "the last index, inclusive"),
    limit: option("number", integer(1), "at most this many entries; a note reports if there are more"),
  },
  examples: [
    { command: "proa log show ./n1", description: "every entry" },
    { command: "proa log show ./n1 --from 100 --limit 20", description: "twenty entries" },
    {
      command: "proa log show ./n1 --output jsonl | jq -c 'select(.term == 7)'",
      description: "the entries of one term",
    },
  ],
});

const verify = command({
  path: ["log", "verify"],
  connects: false,
  summary: "Verify a node's data directory without changing it",
  description:
    "Applies the checks of a start: the log, snapshots, segments, identity, settings, certificates, permissions and free " +
    "space. Also reads every stored value. Run by root, it checks the permissions of the directory's owner. Lists " +
    "all problems, and exits with 7 if there are any. Exits with 9 if the node is running.",
  args: { directory },
  examples: [
    { command: "proa log verify ./n1", description: "before a node is started on a disk that was repaired" },
    { command: "proa log verify ./n1 --json | jq -r '.problems[]'", description: "one problem per line" },
  ],
});

const other = required(text, "the data directory of another node of the same cluster");

const diff = command({
  path: ["log", "diff"],
  connects: false,
  inSpace: true,
  summary: "Find where the logs of two nodes diverge, and which is correct",
  description:
    "Compares the entries that both logs hold. The correct log is the one whose entry is known to be committed. " +
    "If neither is, the correct log is probably the log that would win an election. Exits with 7 if the logs diverge, and with 0 " +
    "if one merely extends the other. Changes nothing. Exits with 9 if either node is running.",
  args: { directory, other },
  examples: [
    { command: "proa log diff ./n1 ./n2", description: "after a failure, before anything is deleted" },
    { command: "proa log diff ./n1 ./n2 --json | jq .parts_at", description: "the first entry that differs, or null" },
  ],
});

export const logCommands = [show, verify, diff];

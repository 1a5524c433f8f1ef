/** `proa lab`: experiments that show how Raft works, on a cluster of their own. */
import { command, flag, rest } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

const ls = command({
  path: ["lab", "ls"],
  connects: false,
  summary: "List the experiments",
  examples: [{ command: "proa lab ls", description: "their names, and what they show" }],
});

const run = command({
  path: ["lab", "run"],
  connects: false,
  summary: "Run Raft experiments on a temporary cluster",
  description:
    "Each experiment prints its steps and the nodes' events, checks the outcome, and asks a study question. Exits " +
    "with 7 if a check fails. The three nodes are real processes on free ports. Their data is stored in TMPDIR and " +
    "deleted afterwards.",
  args: { names: rest(text, "names or numbers of experiments, or all") },
  options: {
    step: flag("wait for Enter before each step"),
    keep: flag("keep the cluster running, and print how to inspect it"),
  },
  examples: [
    { command: "proa lab run all", description: "every experiment" },
    { command: "proa lab run leader-dies --step", description: "one, at your own pace" },
    { command: "proa lab run 9 --json | jq .experiments[0].verdict", description: "for scripts" },
  ],
});

export const labCommands = [ls, run];

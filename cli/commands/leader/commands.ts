/** `proa leader`: shows the leader and transfers leadership. */
import { command, flag, option } from "../../parser/command.ts";
import { member } from "../../parser/values.ts";

const show = command({
  path: ["leader", "show"],
  readsOnly: true,
  negativeAnswers: ({ code, subject }) => code === "CHECK_FAILED" && subject !== undefined, // another node leads
  inSpace: true,
  summary: "Show the leader",
  description:
    "Queries all nodes and needs no quorum. Exits with 3 if no node knows a leader. Use --check for jobs that " +
    "should run on one machine: it exits with 0 if a majority confirms the local node as leader, 7 if not, and 3 " +
    "if no local node responds. The local node is the endpoint or member with a loopback address or an address of " +
    "this machine; --node selects another. Leadership can move while a job runs, so use proa lock for mutual " +
    "exclusion. With -q, --check prints nothing if another node leads.",
  options: {
    check: flag("exit with 7 unless the node on this machine leads"),
    node: option("node", member, "with --check: this node, wherever it runs"),
  },
  examples: [
    { command: "proa leader show", description: "its id, term and client port" },
    { command: "proa leader show --json | jq .leader", description: "the id alone" },
    { command: "proa leader show --check -q && ./nightly-report", description: "in the crontab of every machine" },
  ],
});

const transfer = command({
  path: ["leader", "transfer"],
  inSpace: true,
  summary: "Transfer leadership to another node",
  description:
    "Returns when the new leader is known, or immediately if the target is already the leader. Writes wait or are " +
    "rejected during the transfer, which takes a few milliseconds. No acknowledged write is lost.",
  options: {
    to: option("node", member, "the target: its id, name or host", { defaultText: "the most caught-up node" }),
  },
  examples: [
    { command: "proa leader transfer --to 3", description: "to node 3" },
    { command: "proa leader transfer", description: "to the most caught-up node, before maintenance of the leader" },
  ],
});

export const leaderCommands = [show, transfer];

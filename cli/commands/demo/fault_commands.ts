/** The fault injection commands, from `proa demo pause` to `proa demo heal`. */
import { command, flag, option, optional, required, rest } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";
import { parseDelay, parseLinks, nodeId, nodeOrLeader, parseLossRate } from "./link_arguments.ts";

const dir = option("directory", text, "the directory for the demo's data and logs", {
  defaultText: "~/.local/state/proa/demo",
});
const links = required(parseLinks, "a link such as 1-2, several such as 1-2,1-3, or all");
const oneWay = flag("affect only messages from the first node to the second");

const pause = command({
  path: ["demo", "pause"],
  summary: "Suspend node processes (SIGSTOP)",
  description: "A paused node keeps its ports and memory but does not respond. A restart ends the pause.",
  args: { nodes: rest(nodeOrLeader, "node ids, or leader") },
  options: { dir },
  examples: [
    { command: "proa demo pause leader", description: "another node is elected; the old leader does not know" },
    { command: "proa demo pause 1 2", description: "leave three nodes without a majority" },
  ],
});

const resume = command({
  path: ["demo", "resume"],
  summary: "Resume paused nodes (SIGCONT)",
  args: { nodes: rest(nodeId, "node ids; all paused nodes by default") },
  options: { dir },
  examples: [
    { command: "proa demo resume 2", description: "one node" },
    { command: "proa demo resume", description: "all paused nodes" },
  ],
});

const partition = command({
  path: ["demo", "partition"],
  summary: "Cut the links between groups of nodes",
  description:
    "Replaces the previous partition, unless --add is given. A single group is isolated from all other nodes. With several groups, unlisted nodes keep their links. " +
    "Clients can still reach every node.",
  args: { groups: rest(text, "groups with / between them: 1/2,3; with --add also links, such as 1-2,1-3 or all") },
  options: {
    add: flag("keep the existing cuts"),
    oneWay: flag("drop only messages from the first group to the second"),
    dir,
  },
  examples: [
    { command: "proa demo partition leader", description: "isolate the leader and trigger an election" },
    { command: "proa demo partition 1/2,3", description: "node 1 on one side, 2 and 3 on the other" },
    { command: "proa demo partition --one-way 1/2,3", description: "node 1 receives messages but cannot send any" },
    { command: "proa demo partition --add 1-2", description: "also disconnect nodes 1 and 2; both still reach node 3" },
  ],
});

const delay = command({
  path: ["demo", "delay"],
  summary: "Add latency to the links between nodes",
  description: "The delay applies in each direction, so a round trip grows by twice the delay. 0 removes the delay.",
  args: { links, delay: required(parseDelay, "the one-way delay, such as 50ms") },
  options: { jitter: option("duration", parseDelay, "the maximum random deviation from the delay"), oneWay, dir },
  examples: [
    { command: "proa demo delay 1-2 50ms", description: "adds 100 ms to a round trip: see proa cluster status" },
    { command: "proa demo delay all 20ms --jitter 5ms", description: "15 to 25 ms on every link" },
    { command: "proa demo delay 1-2 0", description: "remove the delay" },
  ],
});

const drop = command({
  path: ["demo", "drop"],
  summary: "Drop a fraction of the messages between nodes",
  description: "Messages are dropped at random in each direction. 0 removes the fault.",
  args: { links, share: required(parseLossRate, "the loss rate, such as 20% or 0.2") },
  options: { oneWay, dir },
  examples: [
    { command: "proa demo drop 1-3 20%", description: "one message in five" },
    { command: "proa demo drop all 5%", description: "a bad network" },
  ],
});

const heal = command({
  path: ["demo", "heal"],
  summary: "Remove link faults and resume paused nodes",
  description:
    "Also heals the links of stopped nodes. If links are given, heals only those links. Does not start killed nodes: use proa demo restart.",
  args: { links: optional(parseLinks, "a link such as 1-2, several such as 1-2,1-3; all faults by default") },
  options: { dir },
  examples: [
    { command: "proa demo heal", description: "all nodes reach each other again" },
    { command: "proa demo heal 1-2", description: "heal one link" },
  ],
});

export const faultCommands = [pause, resume, partition, delay, drop, heal] as const;

/** `proa demo`: a whole cluster on this machine, to learn, to test and to show. */
import { command, flag, option, optional, optionOr, required, rest, yesFlag } from "../../parser/command.ts";
import { text, integer, choice } from "../../parser/values.ts";
import { localNodesMax } from "../../../src/api/server_list.ts";
import { nodeId, nodeOrLeader, parseDelay, parseLinks, parseLossRate } from "./link_arguments.ts";

const linesMax = 100_000;

const dir = option("directory", text, "the directory for the demo's data and logs", {
  defaultText: "~/.local/state/proa/demo",
});
const nodes = option("number", integer(1, localNodesMax), `number of nodes, 1 to ${localNodesMax}`, {
  defaultText: "the existing cluster's size, or 3",
});

const transport = option("kind", choice("tcp", "udp"), "the peer transport: tcp or udp", {
  defaultText: "the previous transport, or tcp",
});

const secure = flag("enable mutual TLS with generated certificates; stays enabled for later starts");

const etcdPort = option(
  "port",
  integer(1, 65_535),
  "also serve the etcd API during this run: node 1 on this port (usually 2379), the others on the following ports",
);

const foreground = command({
  path: ["demo"],
  connects: false,
  summary: "Run a cluster of three nodes on this machine",
  description:
    "Runs in the foreground and stops its nodes on exit. At a terminal, it shows a prompt for proa commands. " +
    "After --timeout it exits with 124. Data is kept between runs. Other commands find a running demo without --endpoints, unless a context is current or a node serves a default port. " +
    "Peer ports start at 4001, or at PROA_DEMO_PORT, and client ports are 1000 higher. If one is in use, " +
    "even by a listener on all addresses, all of them move.",
  options: { nodes, transport, secure, etcdPort, dir },
  timeLimit: "served",
  queuesOutput: true,
  examples: [
    { command: "proa demo", description: "three nodes, until Ctrl-C" },
    { command: "proa demo --nodes 5", description: "five nodes, which tolerate two failures" },
    { command: "proa demo --secure", description: "with TLS; commands find the certificates automatically" },
    { command: "proa demo --transport udp", description: "replicate over UDP" },
    { command: "proa demo --etcd-port 2379", description: "serve etcdctl on its default port" },
    { command: "proa demo up", description: "the same in the background" },
  ],
});

const up = command({
  path: ["demo", "up"],
  connects: false,
  summary: "Start the demo in the background and wait until it is ready",
  description: "Starts only the nodes that are not running. The default timeout is 30 s.",
  options: { nodes, transport, secure, etcdPort, dir },
  timeLimit: "step",
  examples: [
    { command: "proa demo up --etcd-port 2379", description: "serve etcdctl on its default port" },
    { command: 'proa demo up && eval "$(proa demo env)"', description: "start the demo, and select it in this shell" },
    { command: "proa demo up --nodes 1 --dir ./one", description: "a single node with its data in ./one" },
  ],
});

const status = command({
  path: ["demo", "status"],
  connects: false,
  summary: "Show the demo's processes and injected faults",
  description: "Exits with 3 if no node is running.",
  options: { dir },
  examples: [
    { command: "proa demo status", description: "nodes, processes, ports and roles" },
    { command: "proa demo status --json", description: "the same for a script, with the paths of data and logs" },
  ],
});

const env = command({
  path: ["demo", "env"],
  connects: false,
  summary: "Print the environment variables that select the demo",
  options: {
    shell: optionOr("name", choice("sh", "fish", "powershell"), "sh", "the shell syntax: sh, fish or powershell"),
    dir,
  },
  examples: [
    { command: 'eval "$(proa demo env)"', description: "sh, bash, zsh" },
    { command: "proa demo env --shell fish | source", description: "fish" },
    { command: "proa demo env --shell powershell | Invoke-Expression", description: "PowerShell" },
  ],
});

const logs = command({
  path: ["demo", "logs"],
  endsWithReader: true,
  connects: false,
  summary: "Print the node logs",
  args: { node: optional(nodeId, "a node id; all nodes by default") },
  options: {
    lines: optionOr("number", integer(0, linesMax), "20", "number of lines to show from the end of each log"),
    follow: flag("print new lines until Ctrl-C", "f"),
    dir,
  },
  examples: [
    { command: "proa demo logs", description: "the end of each log" },
    { command: "proa demo logs 2 --follow", description: "follow the log of node 2" },
  ],
});

const kill = command({
  path: ["demo", "kill"],
  connects: false,
  summary: "Crash nodes (SIGKILL)",
  description: "If one of the nodes is not running, kills none and exits with 5.",
  args: { nodes: rest(nodeOrLeader, "node ids, or leader") },
  options: { dir },
  examples: [
    { command: "proa demo kill leader", description: "trigger an election" },
    { command: "proa demo kill 1 2", description: "leave three nodes without a majority" },
  ],
});

const restart = command({
  path: ["demo", "restart"],
  connects: false,
  summary: "Restart running or stopped nodes",
  description: "Waits until each node responds, but not for a leader. The default timeout is 30 s.",
  args: { nodes: rest(nodeId, "node ids") },
  options: { dir },
  timeLimit: "step",
  examples: [
    { command: "proa demo restart 2", description: "bring back a node that was killed" },
    { command: "proa demo restart 1 2 3 && proa wait ready", description: "a rolling restart" },
  ],
});

const links = required(parseLinks, "a link such as 1-2, several such as 1-2,1-3, or all");
const oneWay = flag("affect only messages from the first node to the second");

const pause = command({
  path: ["demo", "pause"],
  connects: false,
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
  connects: false,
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
  connects: false,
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
  connects: false,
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
  connects: false,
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
  connects: false,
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

const down = command({
  path: ["demo", "down"],
  connects: false,
  summary: "Stop the cluster",
  description: "Keeps the data. Does nothing if no node is running.",
  options: { wipe: flag("also delete the demo's data and logs"), yes: yesFlag, dir },
  timeLimit: "step",
  examples: [
    { command: "proa demo down", description: "proa demo up resumes with the same data" },
    { command: "proa demo down --wipe", description: "the next start creates an empty cluster" },
  ],
});

const faultCommands = [pause, resume, partition, delay, drop, heal];

export const demoCommands = [foreground, up, status, env, logs, kill, restart, ...faultCommands, down];

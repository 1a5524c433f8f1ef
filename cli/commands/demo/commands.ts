/** `proa demo`: a whole cluster on this machine, to learn, to test and to show. */
import { command, flag, option, optional, optionOr, rest, yesFlag } from "../../parser/command.ts";
import { text, integer, choice } from "../../parser/values.ts";
import { localNodesMax } from "../../../src/api/server_list.ts";
import { faultCommands } from "./fault_commands.ts";
import { nodeId, nodeOrLeader } from "./link_arguments.ts";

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
  summary: "Run a cluster of three nodes on this machine",
  description:
    "Runs in the foreground and stops its nodes on exit. At a terminal, it shows a prompt for proa commands. " +
    "After --timeout it exits with 124. Data is kept between runs. Other commands find a running demo without --endpoints. " +
    "Peer ports start at 4001, or at PROA_DEMO_PORT, and client ports are 1000 higher. If one is in use, all of them move.",
  args: {},
  options: { nodes, transport, secure, etcdPort, dir },
  timeLimit: "served",
  examples: [
    { command: "proa demo", description: "three nodes, until Ctrl-C" },
    { command: "proa demo --nodes 5", description: "five nodes, which tolerate two failures" },
    { command: "proa demo --secure", description: "with TLS; commands find the certificates automatically" },
    { command: "proa demo --transport udp", description: "replicate over UDP" },
    { command: "proa demo --etcd-port 2379", description: "serve etcdctl on its default port" },
    { command: "proa demo up && proa kv put greeting hello", description: "the same in the background" },
  ],
});

const up = command({
  path: ["demo", "up"],
  summary: "Start the demo in the background and wait until it is ready",
  description: "Starts only the nodes that are not running. The default timeout is 30 s.",
  args: {},
  options: { nodes, transport, secure, etcdPort, dir },
  timeLimit: "step",
  examples: [
    { command: "proa demo up --etcd-port 2379", description: "serve etcdctl on its default port" },
    { command: "proa demo up && proa kv put greeting hello", description: "a write right after the start" },
    { command: "proa demo up --nodes 1 --dir ./one", description: "a single node with its data in ./one" },
  ],
});

const status = command({
  path: ["demo", "status"],
  summary: "Show the demo's processes and injected faults",
  description: "Exits with 3 if no node is running.",
  args: {},
  options: { dir },
  examples: [
    { command: "proa demo status", description: "nodes, processes, ports and roles" },
    { command: "proa demo status --json", description: "the same for a script, with the paths of data and logs" },
  ],
});

const env = command({
  path: ["demo", "env"],
  summary: "Print the environment variables that select the demo",
  args: {},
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

const down = command({
  path: ["demo", "down"],
  summary: "Stop the cluster",
  description: "Keeps the data. Does nothing if no node is running.",
  args: {},
  options: { wipe: flag("also delete the demo's data and logs"), yes: yesFlag, dir },
  timeLimit: "step",
  examples: [
    { command: "proa demo down", description: "proa demo up resumes with the same data" },
    { command: "proa demo down --wipe", description: "the next start creates an empty cluster" },
  ],
});

export const demoCommands = [foreground, up, status, env, logs, kill, restart, ...faultCommands, down] as const;

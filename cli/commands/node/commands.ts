/** `proa node`: one node of a cluster, as a process. */
import { command, flag, option, yesFlag } from "../../parser/command.ts";
import { nodeSettingFlags, resetSettingsFlag } from "../../config/setting_flags.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { text } from "../../parser/values.ts";
import { parseServers } from "../../../src/api/server_list.ts";

const config = option("file", text, "a file with settings, see proa help config", { defaultText: "$PROA_CONFIG" });

const nodeConfig = option(
  "file",
  text,
  "the file that the node is started with, for its directory, addresses and certificates",
);

const data = option("directory", pathText, "the data directory of the node", {
  defaultText: "$PROA_DATA, or ~/.local/state/proa/node",
});

const start = command({
  path: ["node", "start"],
  connects: false,
  readsConnection: ["context", "user"],
  runsNode: true,
  queuesOutput: ({ detach }) => detach !== true,
  asksPassword: ({ join, token, tokenFile }) => join !== undefined && (token ?? tokenFile) === undefined,
  summary: "Run a node, in the foreground or in the background",
  description:
    "Without flags, runs one durable node on loopback. Any other address requires TLS or --insecure. --init creates a cluster with TLS and users, which other hosts join with --join and --token. " +
    "The node logs to stderr, shuts down gracefully on SIGTERM and SIGINT, and reloads on SIGHUP. " +
    "A setting can also come from a variable, such as PROA_LOG_LEVEL, or from the --config file; a flag overrides a variable, and a variable the file.",
  options: {
    ...nodeSettingFlags,
    resetSettings: resetSettingsFlag,
    token: option("token", text, "the join token from --init or proa token create", {
      defaultText: "$PROA_JOIN_TOKEN",
    }),
    newCa: flag("with --init on a cluster of one node: replace the CA, which invalidates all certificates and tokens"),
    yes: { ...yesFlag, description: "with --new-ca: do not ask for confirmation" },
    config,
    allowFaults: option("directory", pathText, "enable fault injection for tests, controlled by this directory"),
    detach: flag(
      "run in the background, and return when the node is ready; waits for --timeout, 1m unless given, and then exits with 124",
    ),
    exitWithParent: flag("exit when stdin closes, for example when the parent process dies"),
  },
  optionGroups: {
    "To create, join or restart": ["init", "advertise", "join", "token", "existing", "data", "detach"],
    "More for a cluster from --init": ["tokenFile", "learner", "cluster", "tlsSan", "certLifetime", "newCa", "yes"],
    "Settings and the process": ["config", "resetSettings", "insecure", "exitWithParent"],
    Network: ["listen", "listenClient", "transport", "mtu", "clientCerts", "allowedHosts", "noUi"],
    "Memory, timing and snapshots": [
      "memoryLimit",
      "memory",
      "electionTimeout",
      "heartbeat",
      "snapshotEntries",
      "snapshotSize",
    ],
    Logs: ["logLevel", "logFormat", "auditLog", "auditWrites"],
    "A static cluster, without --init": [
      "id",
      "servers",
      "members",
      "learners",
      "clusterKeyFile",
      "cert",
      "key",
      "ca",
      "tls",
    ],
    "The etcd API": [...Object.keys(nodeSettingFlags).filter((name) => name.startsWith("etcd")), "noAutoCompaction"],
  },
  timeLimit: "served",
  examples: [
    { command: "proa node start --init --advertise host-a", description: "the first host of a secure cluster" },
    {
      command: "proa node start --join host-a --token-file token.txt",
      description: "each further host, or a host that lost its disk",
    },
    {
      command: "proa node start --existing --detach",
      description: "restart a node with the settings of its last start",
    },
    { command: "proa node start --existing --advertise host-d", description: "move a member to another address" },
    { command: "proa node start", description: "one node on 127.0.0.1:5001" },
    { command: "proa node start --detach --json", description: "in a script; prints the pid and the log file" },
    {
      command: "proa node start --id 1 --servers '1,a:4001;2,b:4001;3,c:4001' --data ./n1 --cert tls/node-1.crt",
      description: "the first of three nodes of a static cluster; clients use port 5001",
    },
    {
      command: "proa node start --config node.toml --id 2",
      description: "a shared file, with flags for per-node settings",
    },
  ],
});

const stop = command({
  path: ["node", "stop"],
  connects: false,
  summary: "Stop the node that uses a data directory, and wait for it to exit",
  description: "The node shuts down gracefully, and a leader hands over first. Exits with 5 when no node runs there.",
  options: {
    data,
    force: flag("kill the node immediately (SIGKILL)"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa node stop --data ./n1", description: "a graceful shutdown" },
    { command: "proa node stop --data ./n1 --force", description: "for an unresponsive node" },
  ],
});

const install = command({
  path: ["node", "install"],
  connects: false,
  summary: "Turn an existing node into a systemd service",
  description:
    "Writes and enables proa.service, stops the node if it is running, and waits until the service is ready, for 1m unless --timeout is given. " +
    "The node keeps its data directory and the settings of its last start. The service runs as the owner of the directory; " +
    "root's directory is given to the user proa. Needs root. Repeat the command after you change a path of the node.",
  options: { data, print: flag("print the unit and change nothing; needs neither root nor systemd") },
  timeLimit: "step",
  examples: [
    { command: "proa node install", description: "after proa node start --detach, as root or with sudo" },
    { command: "proa node install --data /srv/proa --print", description: "review the unit first" },
  ],
});

const status = command({
  path: ["node", "status"],
  readsOnly: true,
  negativeAnswers: ["NOT_FOUND"],
  inSpace: true,
  summary: "Show the status of one node",
  description:
    "Queries only the first endpoint, or the node that uses a data directory. Needs no leader or quorum. A terminal shows a summary; --json and a pipe get every field.",
  options: {
    data: option("directory", text, "ask the node that serves this data directory"),
  },
  examples: [
    { command: "proa node status -e 127.0.0.1:5002", description: "one node by its client port" },
    { command: "proa node status --data ./n1 --json", description: "one node by its data directory, for a script" },
  ],
});

const recover = command({
  path: ["node", "recover"],
  connects: false,
  summary: "Recover from permanent quorum loss as a new single-node cluster",
  description:
    "Reads the newest snapshot and the log of a stopped node, reports what may be lost, and asks for confirmation. " +
    "Refuses while a quorum of the old cluster responds, unless the directory is a copy of a running node. " +
    "The new cluster gets a new id, so nodes of the old cluster cannot join it. The old files are kept under " +
    "the printed name. If the log is corrupt, the corruption is reported and everything before it is recovered. " +
    "Without a terminal, or with --json, --yes is required; otherwise the command changes nothing and exits with " +
    "2. Add the other nodes with empty directories and new ids.",
  options: {
    data,
    config: nodeConfig,
    servers: option(
      "list",
      parseServers,
      "the node's new addresses, as 'id,host:peer[,host:client]'; other nodes are ignored; default: unchanged",
    ),
    yes: flag("skip the confirmation, even if data may be lost", "y"),
  },
  examples: [
    { command: "proa node recover --data ./n3", description: "see what may be lost, and decide" },
    { command: "proa node recover --data ./n3 --yes --json", description: "in a script" },
    {
      command: "proa node recover --data ./n3 --servers '3,10.0.0.9:4003'",
      description: "on a machine with another address",
    },
  ],
});

const resetPassword = command({
  path: ["node", "reset-password"],
  connects: false,
  summary: "Set a new root password, using access to the files of a running node",
  description:
    "Prompts for the password, or reads it from stdin. Creates the user root if it was deleted. The cluster needs a quorum and keeps serving.",
  options: { data },
  timeLimit: "step",
  examples: [
    { command: "proa node reset-password --data /var/lib/proa", description: "as root or as the user of the node" },
  ],
});

const repair = command({
  path: ["node", "repair"],
  summary: "Replace the data of a corrupt or rolled-back node by a copy from the cluster",
  description:
    "Stops the node if it is running, and replaces its log and snapshots by current snapshots from the other nodes. " +
    "Any file in the data directory may be corrupt or missing, except certificates that you manage and the data of a sole voter. The node keeps its id, and the old data is copied to the subdirectory before-repair, with a number if that exists. " +
    "The command finds the other nodes and its credentials in the data directory. Every other voter must respond. Start the node afterwards.",
  options: {
    data,
    config: nodeConfig,
    acceptLoss: flag(
      "copy nothing, and let a node that has lost writes vote again; gives up only the writes that no reachable member has, lists them, and needs a confirmation or --yes",
    ),
    yes: yesFlag,
  },
  examples: [
    { command: "proa node repair --data ./n3", description: "after a corrupt file, or a CORRUPT or ROLLBACK alarm" },
    {
      command: "proa node repair --data ./n3 --accept-loss",
      description: "if the node has lost writes, and the voter that it waits for is gone for good",
    },
    {
      command: "proa node repair --data /var/lib/proa -e 10.0.0.1:5001",
      description: "with the address of a healthy node",
    },
  ],
});

export const nodeCommands = [start, stop, install, status, repair, recover, resetPassword] as const;

/** Every setting of a node, once: its flag, its variable, and its key in a configuration file come from this table. Cheap to load. */
import { flag, option } from "../parser/command.ts";
import type { OptionSpec } from "../parser/command.ts";
import { pathText } from "../parser/home_path.ts";
import { byteSize, choice, duration, endpointList, idList, integer, spaceName, switchText } from "../parser/values.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { parseAllowedHost } from "../../src/lib/hosts.ts";
import { formatListenAddress, parseListenAddress } from "../../src/local/listen_address.ts";
import { formatServers, parseServers } from "../../src/local/server_list.ts";

/** What a value is in TOML. A `path` is taken from the directory of the file; a `list` may also be one string. */
export type Shape =
  | { readonly kind: "integer" | "text" | "path" | "list" | "switch" }
  | { readonly kind: "choice"; readonly words: readonly string[] };

export type TomlValue = string | number | boolean | readonly string[];

/** One setting. `V` is what its value is once all sources were asked. */
export interface NodeSetting<V> {
  readonly option: OptionSpec<V | undefined>;
  /** Where it stands in a configuration file: `transport.kind`. */
  readonly key: string;
  readonly shape: Shape;
  /** What the example file says. */
  readonly sample: TomlValue;
  /** Whether a node cannot start without it. */
  readonly isNeeded: boolean;
  /** A value as the file has it. */
  toml(value: V): TomlValue;
}

const nodeIdMax = 0xffff_ffff;
const transportKinds = ["tcp", "udp"] as const;
/** Smaller ones would have no room for what a datagram needs beside its content. */
const mtuMin = 512;
/** The most that UDP carries over IPv4. */
const mtuMax = 65_507;
const memoryUses = ["normal", "small"] as const;
const tlsModes = ["required", "both"] as const;
const certificateNeeds = ["required", "optional"] as const;
const logLevels = ["debug", "info", "warn", "error"] as const;
const logFormats = ["text", "json"] as const;

export const nodeSettings = {
  id: setting({
    key: "id",
    shape: { kind: "integer" },
    sample: 1,
    isNeeded: true,
    option: option("number", integer(1, nodeIdMax), "the id of this node in the server list"),
    toml: (id) => id,
  }),
  servers: setting({
    key: "servers",
    shape: { kind: "list" },
    sample: ["1,127.0.0.1:4001", "2,127.0.0.1:4002", "3,127.0.0.1:4003"],
    isNeeded: true,
    option: option(
      "list",
      parseServers,
      "all nodes, as 'id,host:replicate[,host:service];…'; the service port defaults to the replicate port + 1000",
    ),
    toml: (servers) => servers.map((server) => formatServers([server])),
  }),
  members: setting({
    key: "members",
    shape: { kind: "list" },
    sample: "1,2,3",
    option: option(
      "ids",
      idList,
      "the nodes of the server list that vote in a new cluster: 1,2,3; all but the observers unless given",
    ),
    toml: (ids) => ids.join(","),
  }),
  observers: setting({
    key: "observers",
    shape: { kind: "list" },
    sample: "4,5",
    option: option(
      "ids",
      idList,
      "the nodes of the server list that only receive the log in a new cluster, and never vote: 4,5",
    ),
    toml: (ids) => ids.join(","),
  }),
  join: setting({
    key: "join",
    shape: { kind: "list" },
    sample: "127.0.0.1:5001",
    option: option(
      "list",
      endpointList,
      "join the running cluster that serves at these endpoints, host:port,…, instead of making a new one",
    ),
    toml: (endpoints) => endpoints.join(","),
  }),
  listen: optionalSetting({
    key: "listen",
    shape: { kind: "text" },
    sample: "0.0.0.0:4001",
    option: option(
      "address",
      parseListenAddress,
      "where this node listens for other nodes, if not at its address in the server list: 0.0.0.0, 10.0.0.1:4001, [::]:4001",
    ),
    toml: formatListenAddress,
  }),
  listenService: optionalSetting({
    key: "listen_service",
    shape: { kind: "text" },
    sample: "0.0.0.0:5001",
    option: option("address", parseListenAddress, "the same for clients: 0.0.0.0, 127.0.0.1:5001, [::]:5001"),
    toml: formatListenAddress,
  }),
  data: setting({
    key: "data",
    shape: { kind: "path" },
    sample: "./n1",
    isNeeded: true,
    option: option("directory", pathText, "where this node keeps its data, made when it does not exist"),
    toml: (value) => value,
  }),
  cluster: setting({
    key: "cluster",
    shape: { kind: "text" },
    sample: "proa",
    option: option("name", clusterName, "the name of the cluster: nodes with another name are refused", {
      defaultText: "proa",
    }),
    toml: (value) => value,
  }),
  electionTimeout: setting({
    key: "timing.election_timeout",
    shape: { kind: "text" },
    sample: "400ms",
    option: option("duration", duration, "how long a follower waits for its leader before it starts an election", {
      defaultText: "400ms",
    }),
    toml: durationText,
  }),
  heartbeat: setting({
    key: "timing.heartbeat",
    shape: { kind: "text" },
    sample: "80ms",
    option: option("duration", duration, "how often a leader sends heartbeats", { defaultText: "80ms" }),
    toml: durationText,
  }),
  snapshotEntries: setting({
    key: "snapshots.entries",
    shape: { kind: "integer" },
    sample: 100_000,
    option: option(
      "number",
      integer(1, 1e9),
      "after how many entries of the log a node writes its store to a snapshot and forgets them; a tenth of them stays for nodes that lag",
      { defaultText: "100000" },
    ),
    toml: (value) => value,
  }),
  snapshotSize: setting({
    key: "snapshots.size",
    shape: { kind: "text" },
    sample: "128MiB",
    option: option(
      "size",
      byteSize,
      "the same by the size of the log, or half the size of the last snapshot where that is more",
      { defaultText: "128MiB" },
    ),
    toml: (bytes) => String(bytes),
  }),
  memory: setting({
    key: "memory",
    shape: { kind: "choice", words: memoryUses },
    sample: "small",
    option: option(
      "use",
      choice(...memoryUses),
      "normal, or small: for machines that have little, at the price of speed under load",
      { defaultText: "normal" },
    ),
    toml: (value) => value,
  }),
  transport: setting({
    key: "transport.kind",
    shape: { kind: "choice", words: transportKinds },
    sample: "tcp",
    option: option(
      "kind",
      choice(...transportKinds),
      "what carries the messages between nodes: tcp or udp; the same on all nodes",
      { defaultText: "tcp" },
    ),
    toml: (value) => value,
  }),
  mtu: optionalSetting({
    key: "transport.mtu",
    shape: { kind: "integer" },
    sample: 1200,
    option: option(
      "bytes",
      integer(mtuMin, mtuMax),
      "the largest datagram that --transport udp sends; 16384 to a peer on the same machine and 1200 to others unless given",
    ),
    toml: (value) => value,
  }),
  clusterKeyFile: optionalSetting({
    key: "transport.cluster_key_file",
    shape: { kind: "path" },
    sample: "./cluster.key",
    option: option(
      "file",
      pathText,
      "a file with the secret that all nodes share, such as one made by: openssl rand -hex 32 > cluster.key",
    ),
    toml: (value) => value,
  }),
  cert: optionalSetting({
    key: "tls.cert",
    shape: { kind: "path" },
    sample: "./tls/node-1.crt",
    option: option(
      "file",
      pathText,
      "the certificate of this node, as proa cert node makes it; makes both ports speak TLS, see docs/operating/tls.md",
    ),
    toml: (value) => value,
  }),
  key: optionalSetting({
    key: "tls.key",
    shape: { kind: "path" },
    sample: "./tls/node-1.key",
    option: option("file", pathText, "its private key; beside the certificate unless given: node-1.key for node-1.crt"),
    toml: (value) => value,
  }),
  ca: optionalSetting({
    key: "tls.ca",
    shape: { kind: "path" },
    sample: "./tls/ca.crt",
    option: option(
      "file",
      pathText,
      "the authority that signs the certificates of nodes and clients; ca.crt beside the certificate unless given",
    ),
    toml: (value) => value,
  }),
  tls: optionalSetting({
    key: "tls.mode",
    shape: { kind: "choice", words: tlsModes },
    sample: "required",
    option: option(
      "mode",
      choice(...tlsModes),
      "with --cert, whether clients and nodes without TLS are served, too, while a cluster changes to it: both; required unless given",
    ),
    toml: (value) => value,
  }),
  clientCerts: optionalSetting({
    key: "tls.client_certs",
    shape: { kind: "choice", words: certificateNeeds },
    sample: "required",
    option: option(
      "need",
      choice(...certificateNeeds),
      "with --cert, whether clients must show a certificate of the authority: optional; required unless given",
    ),
    toml: (value) => value,
  }),
  allowedHosts: optionalSetting({
    key: "allowed_hosts",
    shape: { kind: "list" },
    sample: "kv.example.org",
    option: option(
      "names",
      hostNames,
      "host names that browsers may use for this node besides those of the members: kv.example.org,…; see docs/reference/http.md",
    ),
    toml: (names) => names.join(","),
  }),
  noUi: optionalSetting({
    key: "no_ui",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("serve no dashboard at /"),
    toml: (value) => value,
  }),
  etcdPort: optionalSetting({
    key: "etcd_port",
    shape: { kind: "integer" },
    sample: 2379,
    option: option(
      "port",
      integer(1, 65_535),
      "also serve the API of etcd on this port, 2379 by custom, for etcdctl and other clients of etcd; see docs/etcd.md",
    ),
    toml: (value) => value,
  }),
  etcdSpace: optionalSetting({
    key: "etcd_space",
    shape: { kind: "text" },
    sample: "team-a",
    option: option("name", spaceName, "the space that clients of etcd use where they name none (default: default)"),
    toml: (value) => value,
  }),
  auditLog: optionalSetting({
    key: "audit.log",
    shape: { kind: "path" },
    sample: "./audit.jsonl",
    option: option(
      "file",
      pathText,
      "append a JSON line for each change of settings, users, members and leaders, and each refusal: see docs/operating/users.md",
    ),
    toml: (value) => value,
  }),
  auditWrites: optionalSetting({
    key: "audit.writes",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("let the audit log name each write to a key, too"),
    toml: (value) => value,
  }),
  logLevel: setting({
    key: "log_level",
    shape: { kind: "choice", words: logLevels },
    sample: "info",
    option: option(
      "level",
      choice(...logLevels),
      "the least important events that are logged: debug, info, warn or error",
      { defaultText: "info" },
    ),
    toml: (value) => value,
  }),
  logFormat: setting({
    key: "log_format",
    shape: { kind: "choice", words: logFormats },
    sample: "text",
    option: option(
      "format",
      choice(...logFormats),
      "how events are logged: text for people, json for programs, one object a line",
      { defaultText: "text" },
    ),
    toml: (value) => value,
  }),
} as const;

type Table = typeof nodeSettings;
export type NodeSettingName = keyof Table;

type ValueOf<S> = S extends NodeSetting<infer V> ? V : never;

/** What the flags, or another source, say: undefined where they say nothing. */
export type NodeSettingValues = { readonly [K in NodeSettingName]: ValueOf<Table[K]> | undefined };

/** What a node is started with: settings that are needed or have a default are there. */
export type NodeValues = { readonly [K in Exclude<NodeSettingName, Omissible>]: ValueOf<Table[K]> } & {
  readonly [K in Omissible]: ValueOf<Table[K]> | undefined;
};

/** Settings that have no default and that a node can do without. */
type Omissible = "servers" | "members" | "observers" | "join";

/** The flags of the table, for a command. */
export const nodeSettingFlags = Object.fromEntries(
  Object.entries(nodeSettings).map(([name, { option: flag }]) => [name, flag]),
) as { readonly [K in NodeSettingName]: Table[K]["option"] };

export const settingNames = Object.keys(nodeSettings) as readonly NodeSettingName[];

/** A setting, whatever its type. */
export function settingOf(name: NodeSettingName): NodeSetting<unknown> {
  return nodeSettings[name];
}

/** A setting as the table has it: it may be left out unless it says otherwise. */
type Row<V> = Omit<NodeSetting<V>, "isNeeded"> & { readonly isNeeded?: true };

function setting<V>(row: Row<V>): NodeSetting<V> {
  return { isNeeded: false, ...row };
}

/** A setting that may be left out, and has no default. */
function optionalSetting<V>(
  row: Omit<Row<V>, "option"> & { readonly option: OptionSpec<V | undefined> },
): NodeSetting<V | undefined> {
  return setting({ ...row, toml: (value) => (value === undefined ? "" : row.toml(value)) });
}

function durationText(millis: number): string {
  return `${String(millis)}ms`;
}

/** As they were typed, each of them checked. */
function hostNames(value: string): readonly string[] {
  const names = value.split(/[,;]/).map((name) => name.trim());
  for (const name of names) parseAllowedHost(name);
  return names;
}

/** Names go into files and messages of all nodes. */
const clusterNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;

function clusterName(value: string): string {
  if (clusterNamePattern.test(value)) return value;
  throw new ProaError(
    "USAGE",
    `Cannot use the cluster name ${JSON.stringify(value)}: expected 1 to 63 letters, digits, dots, dashes or underscores`,
    {
      hint: "it begins with a letter or a digit",
    },
  );
}

/** A flag that variables and files can set, too: undefined when left out. */
function switchOption(description: string): OptionSpec<boolean | undefined> {
  const read = (texts: readonly string[]): boolean | undefined => {
    const last = texts.at(-1);
    return last === undefined ? undefined : last === "" || switchText(last);
  };
  return { ...flag(description), read };
}

/** The table of all node settings. Flags, variables and configuration file keys are derived from it. */
import { commandHardLimits } from "../../src/wire/limits.ts";
import { formerNameOf } from "../parser/aliases.ts";
import { kebabCase, option, type OptionSpec } from "../parser/command.ts";
import {
  byteSize,
  duration,
  durationBetween,
  idList,
  integer,
  list,
  sizeBetween,
  spaceName,
  text,
} from "../../src/lib/value_parsers.ts";
import {
  advertised,
  certificateNames,
  choiceOf,
  clusterName,
  durationOf,
  hostNames,
  integerOf,
  joinAddresses,
  listenAddress,
  listOf,
  memberUrl,
  onOrOff,
  pathOf,
  servers,
  type SettingType,
  textOf,
  type TomlValue,
} from "./setting_types.ts";

interface Row<V> {
  readonly type: SettingType<V>;
  /** The key in a configuration file, such as `transport.kind`. Default: the name in snake case. */
  readonly key?: string;
  readonly defaultText?: string;
  /** The value in the example file, if that is not the default or a switch. */
  readonly sample?: TomlValue;
  /** Whether a node cannot start without it. */
  readonly isNeeded?: true;
  /** Whether a restart does not inherit it: it selects the directory, applies once, or the node's data already holds it. */
  readonly isOneTime?: true;
  /** Whether even a start without `--existing` inherits it. See src/server/recorded_security.ts. */
  readonly isSecurity?: true;
  /** A start that gives one of these settings does not inherit this one. */
  readonly replacedBy?: readonly Replacement[];
  readonly description: string;
}

type Replacement = "insecure" | "cert" | "auditLog" | "servers" | "advertise" | "join" | "transport";

/** One setting. `V` is the type of its value. */
export interface NodeSetting<V> extends Row<V> {
  readonly option: OptionSpec<V | undefined>;
}

const nodeIdMax = 0xffff_ffff;
/** A smaller datagram would have no room for its overhead. */
const mtuMin = 512;
/** The largest UDP payload over IPv4. */
const mtuMax = 65_507;

const security = (...others: readonly Replacement[]) =>
  ({ isSecurity: true, replacedBy: ["insecure", ...others] }) as const;
const securityOfAddresses = security("servers", "advertise", "join");

export const nodeSettings = {
  // Identity, addresses and the data directory.
  id: setting({
    isOneTime: true,
    type: integerOf("number", integer(1, nodeIdMax)),
    sample: 1,
    isNeeded: true,
    description: "the id of this node in the server list",
  }),
  servers: setting({
    isOneTime: true,
    type: servers,
    sample: ["1,127.0.0.1:4001", "2,127.0.0.1:4002", "3,127.0.0.1:4003"],
    isNeeded: true,
    description: "all nodes, as 'id,host:peer[,host:client];…'; the client port defaults to the peer port + 1000",
  }),
  members: setting({
    isOneTime: true,
    type: listOf("ids", idList),
    sample: "1,2,3",
    description: "the initial voters in the server list, such as 1,2,3; default: all nodes except --learners",
  }),
  learners: setting({
    isOneTime: true,
    type: listOf("ids", idList),
    sample: "4,5",
    description: "the initial learners (non-voting nodes) in the server list, such as 4,5",
  }),
  join: setting({
    isOneTime: true,
    type: listOf("list", joinAddresses),
    sample: "host-a",
    description:
      "join the cluster at these client addresses, host[:5001],…; a first start requires --token, or --id after proa cluster add",
  }),
  listen: setting({
    ...securityOfAddresses,
    type: listenAddress,
    sample: "0.0.0.0:4001",
    description: "the bind address for peers, if it differs from the server list: 0.0.0.0, 10.0.0.1:4001, [::]:4001",
  }),
  listenClient: setting({
    ...securityOfAddresses,
    type: listenAddress,
    sample: "0.0.0.0:5001",
    description: "the bind address for clients: 0.0.0.0, 127.0.0.1:5001, [::]:5001",
  }),
  data: setting({
    isOneTime: true,
    type: pathOf("directory"),
    sample: "./n1",
    isNeeded: true,
    description:
      "the data directory, created if missing; without --id and --servers it defaults to ~/.local/state/proa/node",
  }),
  existing: setting({
    isOneTime: true,
    type: onOrOff,
    description:
      "never create a cluster: fail on an empty data directory, unless --join is given; as a flag, also keep the settings of the last start",
  }),
  cluster: setting({
    isOneTime: true,
    type: textOf("name", clusterName),
    defaultText: "proa",
    description: "the name of the cluster: nodes with another name are refused",
  }),

  // Clusters that issue their own certificates.
  init: setting({
    isOneTime: true,
    type: onOrOff,
    description: "create a cluster with its own CA, TLS and users, and print a join token",
  }),
  advertise: setting({
    isOneTime: true,
    type: advertised,
    sample: "host-a",
    description: "where other hosts reach this node: host, host:4001 or host:4001,host:5001 (peer port, client port)",
  }),
  tokenFile: setting({
    isOneTime: true,
    type: pathOf("file"),
    sample: "./join-token",
    description: "a file with the join token; read only at the first start",
  }),
  learner: setting({
    isOneTime: true,
    type: onOrOff,
    description: "stay a learner after joining with a token",
  }),
  tlsSan: setting({
    ...security("cert"),
    type: listOf("names", certificateNames),
    key: "tls.san",
    sample: "kv.example.org",
    description:
      "additional names for the certificate that the cluster issues to this node, such as that of a load balancer",
  }),
  certLifetime: setting({
    ...security("cert"),
    type: durationOf(durationBetween(5000, 3650 * 86_400_000)),
    key: "tls.cert_lifetime",
    sample: "365d",
    description: "the lifetime of that certificate, 365d unless given; it is renewed after half of this time",
  }),
  insecure: setting({
    isOneTime: true,
    type: onOrOff,
    description:
      "drop the security settings that the data directory remembers, and allow an unauthenticated peer port in a cluster with users",
  }),

  // Timeouts, snapshots and memory.
  electionTimeout: setting({
    type: durationOf(duration),
    key: "timing.election_timeout",
    defaultText: "1s",
    description: "how long a follower waits for its leader before it starts an election",
  }),
  heartbeat: setting({
    type: durationOf(duration),
    key: "timing.heartbeat",
    defaultText: "80ms",
    description: "how often a leader sends heartbeats",
  }),
  snapshotEntries: setting({
    type: integerOf("number", integer(1, 1e9)),
    key: "snapshots.entries",
    defaultText: "100000",
    sample: 100_000,
    description: "take a snapshot and compact the log after this many entries; 10% of them are kept for slow followers",
  }),
  snapshotSize: setting({
    type: textOf("size", byteSize),
    key: "snapshots.size",
    defaultText: "128MiB",
    description: "take a snapshot after this many bytes of log, or the size of the last snapshot if that is larger",
  }),
  memory: setting({
    type: choiceOf("use", ["normal", "small"]),
    defaultText: "normal",
    sample: "small",
    description: "normal, or small to trade throughput for memory; always small if the memory limit is below 1GiB",
  }),
  memoryLimit: setting({
    type: textOf("size", byteSize),
    sample: "2GiB",
    description:
      "the memory for keys and the cache; writes are rejected before it is exceeded; default: the limit of the container, or all memory",
  }),

  // The peer transport and TLS.
  transport: setting({
    ...securityOfAddresses,
    type: choiceOf("kind", ["tcp", "udp"]),
    key: "transport.kind",
    defaultText: "tcp",
    description: "the peer transport, tcp or udp; must be the same on all nodes",
  }),
  mtu: setting({
    replacedBy: ["transport", ...securityOfAddresses.replacedBy],
    type: integerOf("bytes", sizeBetween(mtuMin, mtuMax)),
    key: "transport.mtu",
    sample: 1200,
    description:
      "the largest datagram that --transport udp sends; 16384 to a peer on the same machine and 1200 to others unless given",
  }),
  clusterKeyFile: setting({
    ...security(),
    type: pathOf("file"),
    key: "transport.cluster_key_file",
    sample: "./cluster.key",
    description: "a file with the secret that all nodes share, such as one made by: openssl rand -hex 32 > cluster.key",
  }),
  cert: setting({
    ...security(),
    type: pathOf("file"),
    key: "tls.cert",
    sample: "./tls/node-1.crt",
    description: "this node's certificate; enables TLS on all ports, see proa help cert",
  }),
  key: setting({
    ...security("cert"),
    type: pathOf("file"),
    key: "tls.key",
    sample: "./tls/node-1.key",
    description: "the private key; defaults to the file next to the certificate, such as node-1.key for node-1.crt",
  }),
  ca: setting({
    ...security("cert"),
    type: pathOf("file"),
    key: "tls.ca",
    sample: "./tls/ca.crt",
    description: "the CAs of node and client certificates; defaults to ca.crt next to the certificate",
  }),
  tls: setting({
    ...security("cert"),
    type: choiceOf("mode", ["required", "both"]),
    key: "tls.mode",
    sample: "required",
    description: "with --cert: required (the default), or both to also accept plaintext during a migration",
  }),
  clientCerts: setting({
    ...security("cert"),
    type: choiceOf("need", ["required", "optional"]),
    key: "tls.client_certs",
    sample: "required",
    description:
      "whether clients need a certificate: required (the default with --cert) or optional (the default with --init or a token)",
  }),

  // Client ports and logs.
  allowedHosts: setting({
    ...securityOfAddresses,
    type: listOf("names", hostNames),
    sample: "kv.example.org",
    description: "host names that browsers may use for this node besides those of the members: kv.example.org,…",
  }),
  noUi: setting({
    type: onOrOff,
    description: "disable the dashboard at /",
  }),
  etcdPort: setting({
    type: integerOf("port", integer(1, 65_535)),
    sample: 2379,
    description: "also serve the etcd API on this port, usually 2379",
  }),
  etcdSpace: setting({
    type: textOf("name", spaceName),
    sample: "team-a",
    description: "the space for etcd clients that do not select one (default: default)",
  }),
  auditLog: setting({
    ...security(),
    type: pathOf("file"),
    key: "audit.log",
    sample: "./audit.jsonl",
    description: "append a JSON line for each change of settings, users, members and leaders, and each denied request",
  }),
  auditWrites: setting({
    ...security("auditLog"),
    type: onOrOff,
    key: "audit.writes",
    description: "also record every key write in the audit log",
  }),
  logLevel: setting({
    type: choiceOf("level", ["debug", "info", "warn", "error"]),
    defaultText: "info",
    description: "the minimum log level: debug, info, warn or error",
  }),
  logFormat: setting({
    type: choiceOf("format", ["text", "json"]),
    defaultText: "text",
    description: "the log format: text, or json with one object per line",
  }),

  // The etcd API.
  etcdName: setting({
    type: textOf("name", text),
    sample: "infra1",
    description: "the name of this node in the etcd member list (default: CLUSTER-ID)",
  }),
  etcdClientUrls: setting({
    replacedBy: ["advertise"],
    type: listOf("urls", list(",", memberUrl)),
    sample: "https://10.0.0.1:2379",
    description: "the client URLs of this node in the etcd member list (default: that of --etcd-port)",
  }),
  etcdPeerUrls: setting({
    replacedBy: ["advertise"],
    type: listOf("urls", list(",", memberUrl)),
    sample: "https://10.0.0.1:2380",
    description: "the peer URLs of this node in the etcd member list (default: that of the peer port)",
  }),
  etcdMaxRequestBytes: setting({
    type: textOf("size", sizeBetween(1, commandHardLimits.valueBytesMax)),
    sample: "1536KiB",
    description: "the size limit of an etcd request that writes, up to 7680KiB (default: 1536KiB)",
  }),
  etcdQuota: setting({
    type: textOf("size", byteSize),
    sample: "2GiB",
    description: "refuse etcd puts once keys and values would exceed this size (default: no quota)",
  }),
  etcdMaxTxnOps: setting({
    type: integerOf("n", integer(1, 32_767)),
    sample: 128,
    description: "the limit on operations in an etcd transaction (default: 128)",
  }),
  etcdMaxLearners: setting({
    type: integerOf("n", integer(0)),
    sample: 1,
    description: "refuse etcdctl member add --learner beyond this many learners (default: no limit)",
  }),
  etcdProgressInterval: setting({
    type: durationOf(duration),
    sample: "10m",
    description: "how often idle etcd watches receive progress notifications (default: 10m)",
  }),
  etcdTokenTtl: setting({
    type: durationOf(duration),
    sample: "1h",
    description: "how long an etcd token stays valid after its last use (default: 1h)",
  }),
  noAutoCompaction: setting({
    type: onOrOff,
    description: "keep the history until a client compacts it, as etcd does; set this on every node",
  }),
} as const;

/** The type of the result says whether the value can be absent. */
function setting<V>(row: Row<V> & ({ readonly defaultText: string } | { readonly isNeeded: true })): NodeSetting<V>;
function setting<V>(row: Row<V>): NodeSetting<V | undefined>;
function setting<V>(row: Row<V>): NodeSetting<V> {
  const { type, description } = row;
  const spec = option(type.placeholder, type.parse, description, row);
  return { ...row, option: type.shape === "switch" ? { ...spec, placeholder: null } : spec };
}

type Table = typeof nodeSettings;
export type NodeSettingName = keyof Table;

type ValueOf<S> = S extends NodeSetting<infer V> ? V : never;

/** The settings from the flags or another source; undefined if not given. */
export type NodeSettingValues = { readonly [K in NodeSettingName]: ValueOf<Table[K]> | undefined };

/** The resolved settings of a node. Required settings and those with a default are present; a cluster may supply its servers. */
export type NodeValues = {
  readonly [K in NodeSettingName]: K extends "servers" ? NodeSettingValues[K] : ValueOf<Table[K]>;
};

/** The flags of the table, for a command. */
export const nodeSettingFlags = Object.fromEntries(
  Object.entries(nodeSettings).map(([name, row]) => [name, row.option]),
) as { readonly [K in NodeSettingName]: Table[K]["option"] };

export const settingNames = Object.keys(nodeSettings) as readonly NodeSettingName[];

/** The keys of a setting in a configuration file: the current key, then the former key of a renamed setting. */
export function keysOf(name: NodeSettingName): readonly string[] {
  const { key } = settingOf(name);
  const former = formerNameOf(name);
  return former === null ? [key] : [key, key.replace(/[^.]+$/, snakeCase(former))];
}

/** A setting, with its value type erased. */
export function settingOf(
  name: NodeSettingName,
): NodeSetting<unknown> & { readonly key: string; readonly sample: TomlValue } {
  const row: NodeSetting<unknown> = nodeSettings[name];
  return { key: snakeCase(name), sample: row.defaultText ?? true, ...row };
}

function snakeCase(name: string): string {
  return kebabCase(name).replaceAll("-", "_");
}

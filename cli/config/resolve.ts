/** Resolves the settings of a node. In order of precedence: flag, variable, configuration file, default. */
import { kebabCase } from "../parser/command.ts";
import { certKeyVariable, readVariable } from "../parser/global_options.ts";
import type { Environment } from "../context.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { defaultDataDirectory } from "../../src/demo/paths.ts";
import { defaultPeerPort, parseServers } from "../../src/api/server_list.ts";
import type { Owner } from "../../src/storage/mod.ts";
import type { ConfigFile } from "./config_file.ts";
import { settingNames, settingOf } from "./node_settings.ts";
import type { NodeSettingName, NodeSettingValues, NodeValues } from "./node_settings.ts";

export interface Sources {
  readonly typed: Partial<NodeSettingValues>;
  readonly env: Environment;
  readonly file: ConfigFile | null;
  /** Reads the owner of a data directory. Omitted if the directory must be new. */
  readonly ownerOf?: (data: string) => Pick<Owner, "nodeId" | "cluster"> | null;
  /** Adds the settings that an existing data directory remembers. */
  readonly inherit?: (data: string, settled: Map<NodeSettingName, Sourced>) => void;
}

/** A value and its source: `--heartbeat`, `PROA_HEARTBEAT`, `node.toml:7` or `default`. */
export interface Sourced {
  readonly value: unknown;
  readonly source: string;
}

/** A conflict between two values that are each valid. */
export interface Misfit {
  readonly name: NodeSettingName;
  /** "Cannot <do>: <reason>". */
  readonly message: string;
  readonly hint: string;
}

/** The value of each setting that is given or has a default. Throws USAGE for an invalid environment variable. */
export function sourcedSettings(sources: Sources): ReadonlyMap<NodeSettingName, Sourced> {
  const settled = new Map<NodeSettingName, Sourced>();
  for (const name of settingNames) {
    const found = sourcedSetting(name, sources);
    if (found !== null) settled.set(name, found);
  }
  return settled;
}

/**
 * Resolves the settings. An existing data directory supplies the node's identity, and its log the other members'
 * addresses. Throws USAGE for a missing, invalid or conflicting setting.
 */
export function resolveNode(sources: Sources): NodeValues {
  const settled = new Map(sourcedSettings(sources));
  const isStatic = settled.has("id") || settled.has("servers");
  const defaultData = isStatic ? null : defaultDataDirectory(sources.env);
  if (!settled.has("data") && defaultData !== null) settled.set("data", { value: defaultData, source: "default" });
  const data = settled.get("data")?.value;
  const owner = typeof data === "string" ? (sources.ownerOf?.(data) ?? null) : null;
  if (typeof data === "string" && owner !== null) {
    if (!settled.has("id")) settled.set("id", { value: owner.nodeId, source: data });
    if (settled.get("cluster")?.source === "default") settled.set("cluster", { value: owner.cluster, source: data });
    sources.inherit?.(data, settled);
  } else if (!isStatic) {
    // A cluster of one node. A host that joins with a token gets another id and the other members from the cluster.
    const { advertise } = valuesOf(settled);
    const servers =
      advertise === undefined ? parseServers(`1,127.0.0.1:${defaultPeerPort}`) : [{ id: 1, ...advertise }];
    settled.set("id", { value: 1, source: "default" }).set("servers", { value: servers, source: "default" });
  }
  for (const name of settingNames) {
    // The running cluster supplies its members' addresses.
    const isTold = name === "servers" && (owner !== null || settled.has("join"));
    if (settingOf(name).isNeeded && !settled.has(name) && !isTold) throw missing(name);
  }
  const values = valuesOf(settled) as NodeValues; // all required settings are present
  const misfit = misfitOf(values);
  if (misfit !== null) throw new ProaError("USAGE", misfit.message, { hint: misfit.hint });
  return values;
}

/** The first conflict in `values`, or null. Absent values never conflict. */
export function misfitOf(values: Partial<NodeSettingValues>): Misfit | null {
  const { electionTimeout, heartbeat, transport, mtu, listen, listenService } = values;
  if (electionTimeout !== undefined && heartbeat !== undefined && electionTimeout < 3 * heartbeat) {
    const reason = `${String(electionTimeout)} ms is less than three heartbeats of ${String(heartbeat)} ms`;
    return {
      name: "electionTimeout",
      message: `Cannot use this election timeout: ${reason}`,
      hint: "a typical value is ten heartbeat intervals",
    };
  }
  if (mtu !== undefined && transport === "tcp") {
    return {
      name: "mtu",
      message: "Cannot use an mtu with the transport tcp: it applies only to udp",
      hint: "omit it, or choose --transport udp",
    };
  }
  if (typeof listen?.port === "number" && listen.port === listenService?.port && listen.host === listenService.host) {
    return {
      name: "listenService",
      message: `Cannot listen on port ${String(listen.port)} for nodes and for clients: each needs a port of its own`,
      hint: "omit the ports to use those of the server list: --listen 0.0.0.0 --listen-service 0.0.0.0",
    };
  }
  return null;
}

export function valuesOf(settled: ReadonlyMap<NodeSettingName, Sourced>): Partial<NodeSettingValues> {
  const values = [...settled].map(([name, { value }]) => [name, value]);
  return Object.fromEntries(values) as Partial<NodeSettingValues>; // each value was read by the setting of its name
}

/** The variable that stands for a setting: `PROA_ELECTION_TIMEOUT`. */
export function variableOf(name: NodeSettingName): string {
  if (name === "key") return certKeyVariable;
  return `PROA_${kebabCase(name).replaceAll("-", "_").toUpperCase()}`;
}

function sourcedSetting(name: NodeSettingName, { typed, env, file }: Sources): Sourced | null {
  if (typed[name] !== undefined) return { value: typed[name], source: `--${kebabCase(name)}` };
  const { option } = settingOf(name);
  const variable = variableOf(name);
  const said = env[variable];
  // For a Service named proa-etcd, Kubernetes sets PROA_ETCD_PORT=tcp://10.0.0.1:2379 in every pod of the namespace.
  const isServiceLink = variable.endsWith("_PORT") && /^(?:tcp|udp|sctp):\/\//.test(said ?? "");
  if (said !== undefined && said !== "" && !isServiceLink) {
    return { value: readVariable(variable, said, (value) => option.read([value])), source: variable };
  }
  const written = file?.values.get(name);
  if (file !== null && written !== undefined) {
    return { value: option.read([written.text]), source: `${file.path}:${String(written.line)}` };
  }
  return option.defaultText === null ? null : { value: option.read([option.defaultText]), source: "default" };
}

function missing(name: NodeSettingName): ProaError {
  const { key, option } = settingOf(name);
  const flag = `--${kebabCase(name)}`;
  return new ProaError("USAGE", `Cannot start a node without ${flag}`, {
    hint: `add ${flag} <${option.placeholder ?? ""}>: ${option.description}; or set ${key} in the --config file`,
  });
}

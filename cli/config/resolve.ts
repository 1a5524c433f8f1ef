/** Resolves the settings of a node. In order of precedence: flag, variable, configuration file, default. */
import { kebabCase } from "../parser/command.ts";
import { readVariable } from "../parser/global_options.ts";
import type { Environment } from "../context.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { defaultDataDirectory } from "../../src/host/state_paths.ts";
import { defaultPeerPort, parseServers } from "../../src/api/server_list.ts";
import type { Owner } from "../../src/storage/mod.ts";
import type { ConfigFile } from "./config_file.ts";
import { isServiceLink, unknownVariableError, variableOf } from "./variables.ts";
import { settingNames, settingOf } from "../../src/server/node_settings.ts";
import type { NodeSettingName, NodeSettingValues, NodeValues } from "../../src/server/node_settings.ts";

export interface Sources {
  readonly typed: Partial<NodeSettingValues> & { readonly resetSettings?: boolean };
  readonly env: Environment;
  readonly file: ConfigFile | null;
  /** Reads the owner of a data directory. Omitted if the directory must be new. */
  readonly ownerOf?: (data: string) => Pick<Owner, "nodeId" | "cluster"> | null;
}

/** A value and its source: `--heartbeat`, `PROA_HEARTBEAT`, `node.toml:7` or `default`. */
export interface SourcedValue {
  readonly value: unknown;
  readonly source: string;
}

/** A conflict between two values that are each valid. */
export interface SettingConflict {
  readonly name: NodeSettingName;
  /** "Cannot <do>: <reason>". */
  readonly message: string;
  readonly hint: string;
}

/** The value of each setting that is given or has a default. Throws USAGE for an invalid environment variable. */
export function sourcedSettings(sources: Sources): ReadonlyMap<NodeSettingName, SourcedValue> {
  const resolved = new Map<NodeSettingName, SourcedValue>();
  for (const name of settingNames) {
    const found = sourcedSetting(name, sources);
    if (found !== null) resolved.set(name, found);
  }
  return resolved;
}

/** The settings that `sources` give, without defaults. Throws USAGE for an invalid environment variable. */
export function givenValues(sources: Sources): Partial<NodeSettingValues> {
  return valuesOf(new Map([...sourcedSettings(sources)].filter(([, { source }]) => source !== "default")));
}

/**
 * Resolves the settings. An existing data directory supplies the node's identity, and its log the other members'
 * addresses. Throws USAGE for a missing, invalid, conflicting or unknown setting.
 */
export function resolveNode(sources: Sources): NodeValues {
  const unknown = unknownVariableError(sources.env);
  if (unknown !== null) throw unknown;
  const resolved = new Map(sourcedSettings(sources));
  const isStatic = resolved.has("id") || resolved.has("servers");
  const defaultData = isStatic ? null : defaultDataDirectory(sources.env);
  if (!resolved.has("data") && defaultData !== null) resolved.set("data", { value: defaultData, source: "default" });
  const data = resolved.get("data")?.value;
  const owner = typeof data === "string" ? (sources.ownerOf?.(data) ?? null) : null;
  if (typeof data === "string" && owner !== null) {
    if (!resolved.has("id")) resolved.set("id", { value: owner.nodeId, source: data });
    if (resolved.get("cluster")?.source === "default") resolved.set("cluster", { value: owner.cluster, source: data });
    // A default must not replace a value that the directory has recorded.
    for (const [name, { source }] of resolved)
      if (source === "default" && settingOf(name).inherited === "always") resolved.delete(name);
  } else if (!isStatic) {
    // A cluster of one node. A host that joins with a token gets another id and the other members from the cluster.
    const { advertise } = valuesOf(resolved);
    const servers =
      advertise === undefined ? parseServers(`1,127.0.0.1:${defaultPeerPort}`) : [{ id: 1, ...advertise }];
    resolved.set("id", { value: 1, source: "default" }).set("servers", { value: servers, source: "default" });
  }
  for (const name of settingNames) {
    // The running cluster supplies its members' addresses.
    const isFromCluster = name === "servers" && (owner !== null || resolved.has("join"));
    if (settingOf(name).isNeeded && !resolved.has(name) && !isFromCluster) throw missingSettingError(name);
  }
  const values = valuesOf(resolved) as NodeValues; // all required settings are present
  const conflict = conflictOf(values);
  if (conflict !== null) throw new ProaError("USAGE", conflict.message, { hint: conflict.hint });
  return values;
}

/** The first conflict in `values`, or null. Absent values never conflict. */
export function conflictOf(values: Partial<NodeSettingValues>): SettingConflict | null {
  const { electionTimeout, heartbeat, transport, mtu, listen, listenClient } = values;
  if (electionTimeout !== undefined && heartbeat !== undefined && electionTimeout < 3 * heartbeat) {
    const reason = `${electionTimeout} ms is less than three heartbeats of ${heartbeat} ms`;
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
  if (typeof listen?.port === "number" && listen.port === listenClient?.port && listen.host === listenClient.host) {
    return {
      name: "listenClient",
      message: `Cannot listen on port ${listen.port} for nodes and for clients: each needs a port of its own`,
      hint: "omit the ports to use those of the server list: --listen 0.0.0.0 --listen-client 0.0.0.0",
    };
  }
  return null;
}

/** A setting of the etcd API among the `given` ones, if the start has no etcd port. A remembered setting is not given. */
export function etcdConflictOf(
  given: Partial<NodeSettingValues>,
  { etcdPort }: Partial<NodeSettingValues>,
): SettingConflict | null {
  const name = settingNames.find((name) => name.startsWith("etcd") && given[name] !== undefined);
  if (name === undefined || etcdPort !== undefined) return null;
  return {
    name,
    message: `Cannot use --${kebabCase(name)}: the node has no etcd port`,
    hint: "omit it, or add --etcd-port 2379",
  };
}

export function valuesOf(resolved: ReadonlyMap<NodeSettingName, SourcedValue>): Partial<NodeSettingValues> {
  const values = [...resolved].map(([name, { value }]) => [name, value]);
  return Object.fromEntries(values) as Partial<NodeSettingValues>; // each value was read by the setting of its name
}

function sourcedSetting(name: NodeSettingName, { typed, env, file }: Sources): SourcedValue | null {
  if (typed[name] !== undefined) return { value: typed[name], source: `--${kebabCase(name)}` };
  if (name === "existing" && typed.resetSettings === true) return { value: true, source: "--reset-settings" };
  const { type, defaultText } = settingOf(name);
  const variable = variableOf(name);
  const envValue = env[variable];
  if (envValue !== undefined && envValue !== "" && !isServiceLink(variable, envValue)) {
    return { value: readVariable(variable, envValue, type.parse), source: variable };
  }
  const fileValue = file?.values.get(name);
  if (file !== null && fileValue !== undefined) {
    const { text, line } = fileValue;
    const isRemembered = file.path === "-" && line === 0;
    const source = isRemembered ? "the piped --config of the last start" : `${file.path}:${line}`;
    return { value: type.parse(text), source };
  }
  return defaultText === undefined ? null : { value: type.parse(defaultText), source: "default" };
}

function missingSettingError(name: NodeSettingName): ProaError {
  const { key, type, description } = settingOf(name);
  const flag = `--${kebabCase(name)}`;
  return new ProaError("USAGE", `Cannot start a node without ${flag}`, {
    hint: `add ${flag} <${type.placeholder}>: ${description}; or set ${key} in the --config file`,
  });
}

/** The flags of a command that works on the directory of a node. */
export interface DirectoryFlags {
  readonly data: string | undefined;
  readonly config: string | undefined;
}

/** The directory from `--data` or `--config`, with the other settings of that file. Without either, the default directory. */
export async function nodeDirectoryOf(
  { data, config }: DirectoryFlags,
  env: Environment,
): Promise<Partial<NodeSettingValues> & { readonly data: string }> {
  const file = config === undefined ? null : (await import("./config_file.ts")).configFileOf({ config }, env);
  const values = file === null ? { data } : valuesOf(sourcedSettings({ typed: { data }, env, file }));
  return { ...values, data: dataDirectoryOf(values.data, env) };
}

/** The data directory that `proa node start` would use. */
export function dataDirectoryOf(given: string | undefined, env: Environment): string {
  const data = given ?? (env["PROA_DATA"] || defaultDataDirectory(env));
  if (data !== null) return data;
  throw new ProaError("USAGE", "--data is required", { hint: "add --data <directory>" });
}

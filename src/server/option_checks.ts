/** Checks the options of `startNode` and `startReplica`, including their types, which runtimes strip without checking. */
import { ProaError } from "../lib/errors.ts";
import { checkOptionNames } from "../raft_app/mod.ts";
import type { BaseNodeOptions, NodeOptions } from "./node_options.ts";
import { type NodeSettingName, settingNames, settingOf } from "./node_settings.ts";

/** Throws USAGE with `rule` unless `isValid`. */
export type OptionCheck = (isValid: boolean, rule: string) => void;

const baseNames = [
  "id",
  "servers",
  "data",
  "existing",
  "insecure",
  "cluster",
  "transport",
  "tls",
  "clusterKeyFile",
  "listen",
  "listenService",
  "allowedHosts",
  "electionTimeoutMs",
  "heartbeatMs",
  "logger",
] as const;

/** A program configures its own logger, and a key without a certificate is no setting. */
const programNames: readonly NodeSettingName[] = ["logLevel", "logFormat", "key"];

/** Throws USAGE for invalid options of `startNode`. */
export function checkNodeOptions(options: NodeOptions): void {
  const check = checkBaseOptions("node", options, ["etcdPort", "etcdSpace", "etcd"]);
  const { etcdPort, etcdSpace = "", etcd = {} } = options;
  const isPort = (port: number): boolean => Number.isInteger(port) && port >= 0 && port <= 65_535;
  check(etcdPort === undefined || isPort(etcdPort), "etcdPort must be a port number");
  check(typeof etcdSpace === "string", "etcdSpace must be the name of a space");
  for (const name of ["etcdSpace", "etcd"] as const)
    check(options[name] === undefined || etcdPort !== undefined, `${name} requires etcdPort`);
  checkOptionNames(
    etcd,
    settingNames.flatMap((name) => settingOf(name).etcd ?? []),
  );
}

/** Throws USAGE for invalid shared options. `ownNames` are the caller's other options. Returns the check for those. */
export function checkBaseOptions<Options extends BaseNodeOptions & Pick<NodeOptions, "cluster">>(
  subject: "node" | "replica",
  options: Options,
  ownNames: readonly (keyof Options & string)[],
): OptionCheck {
  const names = [...baseNames, ...ownNames];
  checkOptionNames(options, names);
  const check: OptionCheck = (isValid, rule) => {
    if (!isValid) throw new ProaError("USAGE", `Cannot start the ${subject}: ${rule}`);
  };
  const { id, servers, data, transport = "tcp", allowedHosts = [], clusterKeyFile, tls } = options;
  check(Number.isInteger(id), "id must be an integer");
  check(typeof servers === "string", 'servers must be a string such as "1,host:4001;2,host:4002"');
  check(typeof data === "string" && data !== "", "data must be the path of a directory");
  check(["tcp", "udp"].includes(transport), 'transport must be "tcp" or "udp"');
  check(Array.isArray(allowedHosts), "allowedHosts must be an array of host names");
  check(typeof (clusterKeyFile ?? "") === "string", "clusterKeyFile must be the path of a file, or null");
  for (const name of ["existing", "insecure"] as const)
    check(["undefined", "boolean"].includes(typeof options[name]), `${name} must be true or false`);
  for (const name of ["cluster", "listen", "listenService"] as const)
    check(["undefined", "string"].includes(typeof options[name]), `${name} must be a string`);
  for (const name of ["electionTimeoutMs", "heartbeatMs"] as const)
    check(["undefined", "number"].includes(typeof options[name]), `${name} must be a number`);
  const ignored = ignoredSetting(options, names);
  check(ignored === undefined, `it has no option ${String(ignored)}, and would run without that setting`);
  if (tls === undefined || tls === null) return check;
  checkOptionNames(tls, ["ca", "cert", "key", "mode", "clientCertificates"]);
  check(typeof tls.cert === "string", "tls.cert must be the path of a certificate");
  const { mode = "required", clientCertificates = "required" } = tls;
  check(["required", "both"].includes(mode), 'tls.mode must be "required" or "both"');
  check(
    ["required", "optional"].includes(clientCertificates),
    'tls.clientCertificates must be "required" or "optional"',
  );
  return check;
}

/** The first field besides the options `names` that asks for a setting of `proa node start`. */
function ignoredSetting(options: BaseNodeOptions, names: readonly string[]): string | undefined {
  // A program may derive an option from a field of its own, such as `tls.cert` from `cert`.
  const passed: readonly unknown[] = [
    ...names.map((name): unknown => Reflect.get(options, name)),
    options.tls?.cert,
    options.tls?.ca,
  ];
  const isIgnored = ([field, value]: [string, unknown]): boolean => {
    if (names.includes(field) || (value ?? false) === false) return false;
    const name = settingNamedBy(field);
    if (name === undefined || programNames.includes(name) || (value !== true && passed.includes(value))) return false;
    // A common word, such as `members`, is the program's own field unless its value suits the setting.
    return /[A-Z]/.test(name) || suits(name, value);
  };
  return Object.entries(options).find(isIgnored)?.[0];
}

function settingNamedBy(field: string): NodeSettingName | undefined {
  const word = field.replaceAll(/[-_]/g, "").toLowerCase();
  if (word === "clusterkey") return "clusterKeyFile";
  return settingNames.find((name) => name.toLowerCase() === word);
}

function suits(name: NodeSettingName, value: unknown): boolean {
  const parts = [value].flat();
  if (!parts.every((part) => ["string", "number", "boolean"].includes(typeof part))) return false;
  try {
    settingOf(name).type.parse(parts.join());
    return true;
  } catch {
    return false; // each parser has its own errors
  }
}

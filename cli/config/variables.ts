/** The names of proa's environment variables. A node rejects any other name with their prefix, like an unknown flag. */
import { ProaError } from "../../src/lib/errors.ts";
import { unsetCommand } from "../../src/lib/shell_quote.ts";
import { snakeCase } from "../../src/lib/snake_case.ts";
import { nearest } from "../../src/lib/suggestion.ts";
import { settingNames } from "../../src/server/node_settings.ts";
import type { Environment } from "../context.ts";
import { certKeyVariable, environmentVariableOf, globalOptions } from "../parser/global_options.ts";

const prefix = "PROA_";

/** The variables that stand for no flag, without the prefix. A test compares this list with the sources. */
const otherNames = [
  // Commands read these.
  "CONFIG CONNECTION DEMO_PORT EDITOR JOIN_TOKEN PASSWORD TOKEN",
  // proa passes these to its child processes, which may start a node.
  "AUTHOR EVENT KEY KEY_FILE REVISION VALUE VALUE_FILE LOCK_KEY LOCK_NAME LOCK_PERIOD LOCK_TOKEN",
  "DETACHED_NODE GUARDED_JOB LOCK_GUARD PARENT PROMPT_PID",
  // Deployments select an image or a release with these.
  "IMAGE VERSION",
].flatMap((names) => names.split(" "));

/** The variable that stands for a setting: `PROA_ELECTION_TIMEOUT`. */
export function variableOf(name: string): string {
  if (name === "key") return certKeyVariable;
  return `${prefix}${snakeCase(name).toUpperCase()}`;
}

/**
 * The USAGE error for the unknown variables of `env`; null if there are none. A node that ignored a misspelt setting could
 * bind another address, or make a learner a voter. An empty variable counts as unset. The error quotes no value.
 */
export function unknownVariableError(env: Environment): ProaError | null {
  const known = [
    ...settingNames.map(variableOf),
    ...Object.keys(globalOptions).flatMap((name) => environmentVariableOf(name) ?? []),
    ...otherNames.map((name) => prefix + name),
  ];
  const unknown = Object.entries(env).flatMap(([name, value = ""]) =>
    name.startsWith(prefix) && value !== "" && !known.includes(name) && !isServiceLink(name, value) ? name : [],
  );
  const [first] = unknown.sort();
  if (first === undefined) return null;
  const withoutPrefix = (name: string): string => name.slice(prefix.length);
  const similar = nearest(withoutPrefix(first), known.map(withoutPrefix));
  const advice = similar === null ? "see proa help environment" : `a similar one is ${prefix}${similar}`;
  return new ProaError("USAGE", `Cannot use ${unknown.join(", ")}: proa has no such variable`, {
    hint: `${advice}; correct the name, or run: ${unknown.map(unsetCommand).join("; ")}`,
  });
}

/**
 * Whether Kubernetes has set this variable, as it does in every pod for each Service of the namespace. A Service named
 * proa-etcd gives PROA_ETCD_SERVICE_HOST, PROA_ETCD_PORT_2379_TCP_ADDR and PROA_ETCD_PORT=tcp://10.0.0.1:2379, among others.
 */
export function isServiceLink(name: string, value: string): boolean {
  if (/_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?$/.test(name)) return true;
  return name.endsWith("_PORT") && /^(?:tcp|udp|sctp):\/\//.test(value);
}

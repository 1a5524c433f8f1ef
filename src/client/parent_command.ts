/**
 * Lets a job of `proa lock`, `run` or `kv watch --exec` act on the cluster and the space of that command, its parent. The
 * parent describes its connection in one variable, without secrets. Ordinary variables such as PROA_CONTEXT cannot do
 * that: they would also apply to a job that names another cluster, and send the context's password there.
 *
 * A job either shares the connection of its parent, and then inherits each flag that it does not set, or it inherits
 * nothing. A job that names a context inherits nothing, even if its parent uses the same context. Without inheritance, the
 * job must name any cluster or space in which it differs from its parent.
 */
import { defaultEndpoints, listsEndpoint, splitEndpoints } from "../api/endpoints.ts";
import { crc32 } from "../lib/bytes/checksum.ts";
import { ProaError } from "../lib/errors.ts";
import { isRecord, parseJson } from "../lib/text/json.ts";
import { quoteLine, unsetCommand } from "../lib/text/shell_quote.ts";
import { contextsFile, readContexts, variableIn, type Variables, withContext } from "./contexts.ts";

/** The variable that holds a {@link Parent} as JSON. */
export const parentVariable = "PROA_PARENT";

/** The flags of a command, or the options of a client, that say where it acts, and as which user. */
export interface Target {
  readonly context?: string | undefined;
  readonly endpoints?: readonly string[] | undefined;
  readonly ca?: string | undefined;
  readonly clusterId?: string | undefined;
  readonly space?: string | undefined;
  readonly user?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The connection of the command that has started a job. */
export interface Parent {
  /** `user` has no password. */
  readonly flags: Target;
  /** The saved context that the parent uses; null if it uses none. */
  readonly context: string | null;
  /** The name of a context has its meaning only in this file. */
  readonly contextsFile: string | null;
  readonly usesConnectionVariable: boolean;
  /** The endpoints that the parent uses, whatever has selected them. */
  readonly endpoints: readonly string[];
  /** Set if the parent follows the endpoints of its context, so that those in its flags and variables may be outdated. */
  readonly followsContext?: true;
  /** The space of the parent, whatever has selected it; null if nothing has. */
  readonly space: string | null;
  /** From {@link checksumsOf}. A variable with another value was set by the job. */
  readonly checksums: Readonly<Record<string, number>>;
}

const selectingVariables = [
  ...["PROA_CONNECTION", "PROA_CONTEXT", "PROA_ENDPOINTS", "PROA_CA", "PROA_SPACE"],
  ...["PROA_USER", "PROA_TOKEN", "PROA_CERT"],
];

/** The checksums of the variables that select a connection. The values themselves may be secret. */
export function checksumsOf(env: Variables): Parent["checksums"] {
  return Object.fromEntries(selectingVariables.map((name) => [name, checksumOf(name, env)]));
}

interface Job {
  readonly own: Target;
  readonly env: Variables;
  readonly parent: Parent;
}

/**
 * Completes `own` with the flags of the parent, unless the job has a connection of its own. Throws USAGE if the job could mean
 * either of two places. `isInSpace` is false for a command that applies to no single space.
 */
export function withParentTarget(own: Target, env: Variables, isInSpace = true): Target {
  const parent = parentIn(env);
  if (parent === null) return own;
  const job = { own, env, parent };
  const needsSpace = isInSpace && own.space === undefined && !setsVariable(job, "PROA_SPACE");
  if (!sharesConnection(job)) {
    rejectUnnamedDifference(job, needsSpace);
    return own;
  }
  if (!needsSpace || parent.space === null) return inheritedFlags(job);
  if ((variableIn(env, "PROA_SPACE") ?? parent.space) !== parent.space)
    throw ambiguity("space", "PROA_SPACE names another", job);
  return { ...inheritedFlags(job), space: parent.space };
}

/** Null outside a job. Throws USAGE for a value that proa has not written. */
export function parentIn(env: Variables): Parent | null {
  const text = env[parentVariable];
  if (text === undefined || text === "") return null;
  const parent = parseJson(Buffer.from(text));
  if (isParent(parent)) return parent;
  throw new ProaError("USAGE", `Cannot use ${parentVariable}: proa has not written this value`, {
    hint: `run: ${unsetCommand(parentVariable)}`,
  });
}

/** Whether no flag, variable or home directory of the job selects anything but the connection of the parent. */
function sharesConnection(job: Job): boolean {
  const { env, parent } = job;
  const usesVariable = variableIn(env, "PROA_CONNECTION") !== undefined;
  if (namesContext(job) || usesVariable !== parent.usesConnectionVariable) return false;
  // In the home of the parent, another terminal may change the current context while the job runs.
  const implied = hasParentContexts(job) || usesVariable ? parent.context : readContexts(env).current;
  const context = variableIn(env, "PROA_CONTEXT") ?? implied;
  if (context !== parent.context || (context !== null && !hasParentContexts(job))) return false;
  const endpoints = endpointsOf(job);
  if (endpoints === undefined) return true;
  const known = [...parent.endpoints, ...(savedEndpoints(job) ?? [])];
  const isKnown = (endpoint: string): boolean => listsEndpoint(known, endpoint);
  // An inherited list yields to the endpoints of the parent, so its other entries get no credentials.
  return namesEndpoints(job) ? endpoints.every(isKnown) : endpoints.some(isKnown);
}

function inheritedFlags(job: Job): Target {
  const { own, env, parent } = job;
  const { flags } = parent;
  const isSelected =
    parent.context === null ||
    (flags.context ?? variableIn(env, "PROA_CONTEXT") ?? readContexts(env).current) === parent.context;
  const isListed = (flags.endpoints ?? endpointsOf(job)) !== undefined;
  const followed = isListed && parent.followsContext ? savedEndpoints(job) : undefined;
  const hasCert = own.cert !== undefined || setsVariable(job, "PROA_CERT");
  const hasUser = own.user !== undefined || setsVariable(job, "PROA_USER") || setsVariable(job, "PROA_TOKEN");
  return {
    ...own,
    context: isSelected ? flags.context : parent.context,
    endpoints: namesEndpoints(job) ? own.endpoints : (followed ?? flags.endpoints),
    ca: own.ca ?? (setsVariable(job, "PROA_CA") ? undefined : flags.ca),
    clusterId: own.clusterId ?? flags.clusterId,
    // A password outranks a certificate. Beside the password of a job, the certificate of the parent still enables TLS.
    user: hasUser || hasCert ? own.user : flags.user,
    cert: hasCert ? own.cert : flags.cert,
    key: own.key ?? (hasCert ? undefined : flags.key),
  };
}

/** Throws USAGE if the job's own connection leads to another cluster or space than the parent's, without the job naming it. */
function rejectUnnamedDifference(job: Job, needsSpace: boolean): void {
  const { own, env, parent } = job;
  const variable = (name: string): string | undefined => variableIn(env, name);
  const hasContext = namesContext(job) || hasChanged(job, "PROA_CONNECTION");
  const namesCluster = hasContext || namesEndpoints(job) || own.clusterId !== undefined;
  // A flag of the parent has overridden a variable. The job may rely on that variable, or may have set it to the same value.
  if (!namesCluster && hasParentContexts(job)) {
    const names = ["PROA_CONNECTION", "PROA_CONTEXT", "PROA_ENDPOINTS"].filter((name) => variable(name) !== undefined);
    throw ambiguity("cluster", `${names.join(" or ")} names another`, job);
  }
  // The job's context replaces the --context of the parent, but only a context with a space replaces its --space.
  const keepsSpace =
    needsSpace && (parent.flags.space ?? (hasContext ? undefined : parent.flags.context)) !== undefined;
  if (namesCluster && !keepsSpace) return;
  const given = {
    endpoints: endpointsOf(job),
    ca: own.ca ?? variable("PROA_CA"),
    cert: own.cert ?? variable("PROA_CERT"),
    space: variable("PROA_SPACE"),
  };
  const { endpoints = defaultEndpoints, space } = withContext(given, { env, name: own.context });
  if (!namesCluster && !endpoints.some((endpoint) => listsEndpoint(parent.endpoints, endpoint)))
    throw ambiguity("cluster", "the job has another home directory, and its settings lead to other endpoints", job);
  const namesSpace = namesContext(job) && given.space === undefined && space !== undefined;
  if (keepsSpace && !namesSpace && (space ?? "default") !== (parent.space ?? "default"))
    throw ambiguity("space", "the job has a connection of its own, with another space", job);
}

function hasParentContexts({ env, parent }: Job): boolean {
  return contextsFile(env) === parent.contextsFile;
}

/** The present endpoints of the parent's context. */
function savedEndpoints({ env, parent }: Job): readonly string[] | undefined {
  return parent.context === null ? undefined : readContexts(env).contexts.get(parent.context)?.endpoints;
}

function endpointsOf({ own, env }: Job): readonly string[] | undefined {
  const listed = variableIn(env, "PROA_ENDPOINTS");
  return own.endpoints ?? (listed === undefined ? undefined : splitEndpoints(listed));
}

function namesContext(job: Job): boolean {
  return job.own.context !== undefined || setsVariable(job, "PROA_CONTEXT") || setsVariable(job, "PROA_CONNECTION");
}

function namesEndpoints(job: Job): boolean {
  return job.own.endpoints !== undefined || setsVariable(job, "PROA_ENDPOINTS");
}

function setsVariable(job: Job, name: string): boolean {
  return variableIn(job.env, name) !== undefined && hasChanged(job, name);
}

function hasChanged({ env, parent }: Job, name: string): boolean {
  return checksumOf(name, env) !== parent.checksums[name];
}

function checksumOf(name: string, env: Variables): number {
  return crc32(Buffer.from(variableIn(env, name) ?? ""));
}

function isParent(value: unknown): value is Parent {
  return (
    isRecord(value) && isRecord(value["flags"]) && isRecord(value["checksums"]) && Array.isArray(value["endpoints"])
  );
}

function ambiguity(subject: "space" | "cluster", reason: string, job: Job): ProaError {
  const { context, endpoints, space } = job.parent;
  const cluster =
    context !== null && hasParentContexts(job) ? ["--context", context] : ["--endpoints", endpoints.join(",")];
  const flag = quoteLine(subject === "space" ? ["--space", space ?? "default"] : cluster);
  const message = `Cannot choose a ${subject}: the proa command that started this job uses ${flag}, but ${reason}`;
  return new ProaError("USAGE", message, { hint: `name the ${subject} in the job, as with ${flag}` });
}

/** Applies saved contexts to the global options of a command, and writes the contexts file. */
import { mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { Context, Environment, Globals } from "../context.ts";
import { AtomicFile } from "../../src/host/atomic_file.ts";
import { removeImportedFiles } from "./imported_files.ts";
import { serviceList } from "../parser/values.ts";
import {
  contextsFile,
  contextsVersion,
  givenCredentials,
  readContexts,
  withContext,
} from "../../src/client/contexts.ts";
import type { ConnectionSettings, Contexts, SavedContext } from "../../src/client/contexts.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { errorCode } from "../../src/lib/system_errors.ts";

/** Commands that work on local files or start their own nodes. The current context does not apply to them. */
const localCommands =
  /^(context (?!export)\w+|demo|etcd|lab|sim|cert (?!rotate)\w+|config|log|man|version|completion|node (start|stop|reset-password|recover)|backup (info|restore))\b/;

/** Whether the command `path` with these options connects to the cluster of the current context. */
export function usesContext(path: readonly string[], options: Readonly<Record<string, unknown>>): boolean {
  return !localCommands.test(path.join(" ")) && !(path[0] === "bench" && options["local"] !== undefined);
}

/** Fills in the global options that neither a flag nor a variable has set. */
export function globalsInContext(globals: Globals, env: Environment, name: string | undefined): Globals {
  const settings = withContext(connectionSettings(globals, env), { env, name });
  const { context, endpoints = [], ca = null, cert = null, key = null, user, password, token, space } = settings;
  if (context === undefined) return globals;
  return {
    ...globals,
    context,
    isContextTyped: name !== undefined,
    endpoints: serviceList(endpoints.join(",")),
    tls: (ca ?? cert ?? key) === null ? undefined : { ca, cert, key },
    user: user === undefined || password === undefined ? (user ?? null) : `${user}:${password}`,
    token,
    space: space ?? null,
  };
}

/** Adds the context's name, and how to leave it, to an error about a certificate file that the context supplied. */
export function withContextHint(error: unknown, { globals, env }: Context): unknown {
  const { context: name, isContextTyped } = globals;
  if (name === undefined || !(error instanceof ProaError) || error.code !== "TLS_FAILED") return error;
  const { ca, cert, key } = readContexts(env).contexts.get(name) ?? {};
  if (error.reason !== "unreadable_file" || ![ca, cert, key].some((path) => path === error.subject)) return error;
  const fix = errorCode(error.cause) === "EACCES" ? error.hint : undefined;
  const isNamedByVariable = (env["PROA_CONTEXT"]?.trim() ?? "") !== "";
  const leaveHint =
    isContextTyped === true ? "omit --context" : isNamedByVariable ? "unset PROA_CONTEXT" : "proa context use --none";
  return new ProaError(error.code, `${error.message} (required by the context ${name})`, {
    hint: `${fix ?? "restore the file"}; to leave the context: ${leaveHint}; to delete it: proa context rm ${name}`,
    reason: error.reason,
    cause: error,
  });
}

/** The connection settings among the global options. */
export function connectionSettings(
  { endpoints, tls, user, token, space }: Globals,
  env: Environment,
): ConnectionSettings {
  return {
    endpoints: endpoints ?? undefined,
    ca: tls?.ca ?? undefined,
    cert: tls?.cert ?? undefined,
    key: tls?.key ?? undefined,
    ...givenCredentials(user ?? undefined, env),
    ...(token !== undefined && { token }),
    space: space ?? undefined,
  };
}

/**
 * Adds or replaces a context. The context becomes current if it is the first one, or if `use` is set. Returns whether it
 * is current. Throws LOCAL_RESOURCE if the file cannot be written.
 */
export function saveContext(env: Environment, name: string, saved: SavedContext, { use = false } = {}): boolean {
  const before = readContexts(env);
  const [ca, cert, key] = [saved.ca, saved.cert, saved.key].map((path) => path && resolve(path));
  const current = use || before.contexts.size === 0 ? name : before.current;
  writeContexts(env, { current, contexts: new Map(before.contexts).set(name, { ...saved, ca, cert, key }) });
  removeImportedFiles(env, name, before.contexts.get(name) ?? {});
  return current === name;
}

/** Replaces the contexts file atomically. Only its owner can read it. */
export function writeContexts(env: Environment, { current, contexts }: Contexts): void {
  const path = contextsFile(env);
  if (path === null)
    throw new ProaError("LOCAL_RESOURCE", "Cannot save contexts: HOME and XDG_CONFIG_HOME are not set");
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  } catch (cause) {
    const hint = "set XDG_CONFIG_HOME to a writable directory";
    throw new ProaError("LOCAL_RESOURCE", `Cannot create ${dirname(path)}`, { hint, cause });
  }
  const file = new AtomicFile(path);
  const content = { version: contextsVersion, current, contexts: Object.fromEntries(contexts) };
  file.append(Buffer.from(`${JSON.stringify(content, null, 2)}\n`));
  file.commit();
}

/** Applies saved contexts to the global options of a command. */
import type { Context, Environment, Globals } from "../context.ts";
import { serviceList } from "../parser/values.ts";
import { givenCredentials, readContexts, withContext } from "../../src/client/contexts.ts";
import type { ConnectionSettings } from "../../src/client/contexts.ts";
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

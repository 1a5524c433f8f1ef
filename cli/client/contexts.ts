/** Applies saved contexts and PROA_CONNECTION to the global options of a command. */
import type { Context, Environment, Globals } from "../context.ts";
import { serviceList } from "../../src/api/endpoint_parsers.ts";
import { givenCredentials, withContext } from "../../src/client/contexts.ts";
import type { ConnectionSettings } from "../../src/client/contexts.ts";

/** Fills in the global options that neither a flag nor a variable has set. */
export function globalsInContext(globals: Globals, env: Environment, name: string | undefined): Globals {
  const settings = withContext(connectionSettings(globals, env), { env, name });
  const { endpoints = [], ca = null, cert = null, key = null, inline, user, password, token, space } = settings;
  const { context, connection, kept } = settings;
  if (context === undefined && connection === undefined) return globals;
  return {
    ...globals,
    context,
    connection,
    kept,
    isContextTyped: name !== undefined,
    endpoints: serviceList(endpoints.join(",")),
    tls: (inline ?? ca ?? cert ?? key) === null ? undefined : { ca, cert, key, inline },
    user: user === undefined || password === undefined ? (user ?? null) : `${user}:${password}`,
    token,
    space: space ?? null,
  };
}

/** Whether a saved context or PROA_CONNECTION has completed the global options. */
export function hasContext({ context, connection }: Globals): boolean {
  return context !== undefined || connection !== undefined;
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

/** The `name:password` with which the command signs in, even if the password was typed; undefined without a password. */
export function signedInUser({ authentication }: Pick<Context, "authentication">): string | undefined {
  const [scheme, encoded = ""] = authentication.authorization?.split(" ") ?? [];
  return scheme === "Basic" ? Buffer.from(encoded, "base64").toString() : undefined;
}

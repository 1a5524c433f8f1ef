/** Connection options from the variables and contexts that the CLI uses. */
import { ambiguityOf, durationMs } from "../lib/time/duration.ts";
import type { ConnectOptions } from "./calls.ts";
import { givenCredentials, variableIn, withContext, type Variables } from "./contexts.ts";
import { withKeeper } from "./context/files.ts";
import type { Authentication } from "./credentials.ts";
import { splitEndpoints } from "../api/endpoints.ts";
import { invalidCall } from "./outcomes.ts";
import { withParentTarget } from "./parent_command.ts";
import { addKeeper, contextName } from "./options.ts";
import { rejectContradictedContext, rejectEmptyVariables } from "./variable_conflicts.ts";

/**
 * The options of `connectFromEnv`. An option that is left out comes from the environment before its default applies.
 */
export interface EnvironmentOptions extends ConnectOptions {
  /** The saved context to use. Default: the connection file in PROA_CONNECTION, PROA_CONTEXT, or the current context. */
  readonly context?: string;
  /** The environment variables to read. Default: `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

/** Options override variables, and variables override the context. */
export function optionsFromEnvironment(
  { context, ...options }: Omit<EnvironmentOptions, "env">,
  env: Variables,
): ConnectOptions {
  const variable = (name: string): string | undefined => variableIn(env, `PROA_${name}`);
  const listed = variable("ENDPOINTS");
  const timeout = variable("TIMEOUT");
  const files = { ca: options.tls?.ca, cert: options.tls?.cert, key: options.tls?.key };
  const target = withParentTarget({ context, endpoints: options.endpoints, space: options.space, ...files }, env);
  rejectEmptyVariables(target, env);
  rejectContradictedContext({ ...target, context }, env);
  const given = {
    endpoints: target.endpoints ?? (listed === undefined ? undefined : splitEndpoints(listed)),
    ca: target.ca ?? variable("CA"),
    cert: target.cert ?? variable("CERT"),
    key: target.key ?? variable("CERT_KEY"),
    space: target.space ?? variable("SPACE"),
    ...(options.credentials ?? givenCredentials(target.user ?? variable("USER"), env)),
  };
  const settings = withContext(given, { env, name: target.context });
  const { endpoints, ca, cert, key, inline, user, password, token, space, kept } = settings;
  const timeoutMs = options.timeoutMs ?? (timeout === undefined ? undefined : durationMs(timeout));
  if (timeoutMs === null)
    throw invalidCall(
      `Invalid PROA_TIMEOUT: ${ambiguityOf(timeout ?? "") ?? "expected a duration such as 150ms or 2s"}`,
    );
  if (user !== undefined && password === undefined)
    throw invalidCall("Cannot connect with a user name: PROA_PASSWORD is not set");
  const tls = {
    ...(ca !== undefined && { ca }),
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
    ...(inline !== undefined && { inline }),
  };
  return {
    ...options,
    ...{ [contextName]: settings.context },
    ...(kept && { [addKeeper]: (plain: Authentication) => withKeeper(plain, kept, { env }) }),
    ...(endpoints !== undefined && { endpoints }),
    ...(Object.keys(tls).length > 0 && { tls }),
    ...(token !== undefined && { credentials: { token } }),
    ...(user !== undefined && password !== undefined && { credentials: { user, password } }),
    ...(space !== undefined && { space }),
    ...(timeoutMs !== undefined && { timeoutMs }),
  };
}

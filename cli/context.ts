/** What every command receives in addition to its own input: the resolved global options and the environment. */
import { Output, stdoutIsTerminal, wantsColor, type OutputMode } from "./output/output.ts";
import type { Runtime } from "../src/runtime/runtime.ts";
import type { KeptContext, SavedContext } from "../src/client/contexts.ts";
import type { Authentication } from "../src/client/credentials.ts";
import { plainHttp } from "../src/client/security.ts";
import type { TlsPaths } from "../src/net/tls/credentials.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Context {
  readonly runtime: Runtime;
  readonly env: Environment;
  readonly globals: Globals;
  readonly output: Output;
  /** The command's deadline on the clock of `performance.now()`: its start plus `--timeout`, or plus 5 s. */
  readonly deadline: number;
  /** For the cluster that `globals` selects, and for no other. A node has only the header with which it joins. */
  readonly authentication: Authentication;
  /** The flags with credentials on the command line, without variables and contexts. */
  readonly credentialFlags?: CredentialFlags;
  /** The value of `--space`. PROA_SPACE and a context's space do not count. */
  readonly explicitSpace?: string | undefined;
  /** The global options with the saved context as it is now. Throws USAGE if that context does not exist. */
  readonly resolveGlobals?: () => Globals;
  /** For a command that waits for its context: the names that were saved before `globals` was resolved. */
  readonly earlierContexts?: ReadonlySet<string> | undefined;
}

export type CredentialFlags = { readonly [Name in "ca" | "cert" | "key" | "user"]?: string | undefined };

/** The global flags after flag > environment > default. */
export interface Globals {
  /** Each is `host:port`, preceded by `https://` if TLS was specified; null if no endpoint was given. */
  readonly endpoints: readonly string[] | null;
  /** The certificate files that were given; omitted if there are none. */
  readonly tls?: TlsPaths | undefined;
  /** `name` or `name:password`; null if no user was given. */
  readonly user: string | null;
  /** The token of the saved context, unless PROA_TOKEN overrides it. */
  readonly token?: string | undefined;
  /** The name of the saved context that completed these options. */
  readonly context?: string | undefined;
  /** Set if the command may keep that context up to date. */
  readonly kept?: KeptContext | undefined;
  /** The settings in PROA_CONNECTION, if they completed these options in place of a saved context. */
  readonly connection?: SavedContext | undefined;
  /** Whether `--context` has selected that context. */
  readonly isContextTyped?: boolean;
  /** The command's space; null for `default`, and for commands that do not operate on a space. */
  readonly space: string | null;
  readonly output: OutputMode;
  /** Null when not given: then {@link timeoutMsDefault}, unless the command has a default of its own. */
  readonly timeoutMs: number | null;
  readonly quiet: boolean;
  readonly verbose: boolean;
  readonly color: "auto" | "always" | "never";
}

/** The default timeout of a command. */
export const timeoutMsDefault = 5000;

/** Neither TLS nor credentials. */
export const anonymous: Authentication = { security: plainHttp, authorization: null, clusterId: undefined };

/** The context of a command that starts at `startedAt` on the clock of `performance.now()`. */
export function createContext(options: {
  readonly runtime: Runtime;
  readonly env: Environment;
  readonly globals: Globals;
  readonly startedAt: number;
}): Context {
  const { runtime, env, globals, startedAt } = options;
  const color = globals.output === "table" && wantsColor(globals.color, env, stdoutIsTerminal);
  const output = new Output({ mode: globals.output, quiet: globals.quiet, verbose: globals.verbose, color });
  const deadline = startedAt + (globals.timeoutMs ?? timeoutMsDefault);
  return { runtime, env, globals, output, deadline, authentication: anonymous };
}

/** What every command is given beside its own input: the global flags as they hold now, and the machine it runs on. */
import { Output, stdoutIsTerminal, wantsColor } from "./output/output.ts";
import type { OutputMode } from "./output/output.ts";
import type { Runtime } from "../src/runtime/runtime.ts";
import type { TlsPaths } from "../src/net/tls/credentials.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Context {
  readonly runtime: Runtime;
  readonly env: Environment;
  readonly globals: Globals;
  readonly output: Output;
  /** All commands that there are, for what completes a command line. */
  readonly commands: readonly CommandOutline[];
  /** When the whole command must be over, on the clock of `performance.now()`: `--timeout`, else 5 s, after the start. */
  readonly deadline: number;
}

/** A command without what it does: how it is typed, and what its help says. */
export interface CommandOutline {
  /** The words that name it after `proa`. */
  readonly path: readonly string[];
  readonly summary: string;
  readonly description?: string;
  /** Whether the command accepts --space. */
  readonly inSpace?: boolean;
  readonly args: Readonly<Record<string, ArgumentOutline>>;
  /** By their names in the code: `ifRev` is `--if-rev`. */
  readonly options: Readonly<Record<string, OptionOutline>>;
  readonly examples: readonly { readonly command: string; readonly does: string }[];
}

export interface ArgumentOutline {
  readonly description: string;
  readonly arity: "required" | "optional" | "rest";
  /** All that it may be, where that is a few words. */
  readonly words: readonly string[];
}

export interface OptionOutline {
  readonly description: string;
  /** One letter, or null. */
  readonly short: string | null;
  /** The name of its value in help; null for a flag. */
  readonly placeholder: string | null;
  /** Whether the value may be left out. */
  readonly valueOptional: boolean;
  /** What help says about the default; null for none. */
  readonly defaultText: string | null;
  /** All that its value may be, where that is a few words. */
  readonly words: readonly string[];
}

/** The global flags after flag > environment > default. */
export interface Globals {
  /** `host:port` each, with `https://` before it where TLS was named; null when none was named. */
  readonly endpoints: readonly string[] | null;
  /** The files of certificates, as far as they were named; left out when none was. */
  readonly tls?: TlsPaths | undefined;
  /** `name` or `name:password`; null when none was named. */
  readonly user: string | null;
  /** The token of the saved context, unless PROA_TOKEN overrides it. */
  readonly token?: string | undefined;
  /** The name of the saved context that completed these options. */
  readonly context?: string;
  /** The space that the command is about; null: `default`, and where the command is about none. */
  readonly space: string | null;
  readonly output: OutputMode;
  /** Null when not given: then {@link timeoutMsDefault}, unless the command has a default of its own. */
  readonly timeoutMs: number | null;
  readonly quiet: boolean;
  readonly verbose: boolean;
  readonly color: "auto" | "always" | "never";
}

/** How long a command may take unless said otherwise. */
export const timeoutMsDefault = 5000;

/** The context of a command that starts at `startedAt` on the clock of `performance.now()`. */
export function createContext(options: {
  readonly runtime: Runtime;
  readonly env: Environment;
  readonly globals: Globals;
  readonly commands: readonly CommandOutline[];
  readonly startedAt: number;
}): Context {
  const { runtime, env, globals, commands, startedAt } = options;
  const color = globals.output === "table" && wantsColor(globals.color, env, stdoutIsTerminal);
  const output = new Output({ mode: globals.output, quiet: globals.quiet, verbose: globals.verbose, color });
  return { runtime, env, globals, output, commands, deadline: startedAt + (globals.timeoutMs ?? timeoutMsDefault) };
}

/** The global flags, and the precedence of flag, environment variable and default. */
import { flag, InvalidValueError, option, type Input, type OptionSpec } from "./command.ts";
import { pathText } from "../../src/host/home_path.ts";
import { choice, clusterIdText, duration, spaceName, switchText, text } from "./values.ts";
import { serviceList } from "../../src/api/endpoint_parsers.ts";
import type { CredentialFlags, Environment, Globals } from "../context.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { unsetCommand } from "../../src/lib/text/shell_quote.ts";

/** The global flags. All but `--cluster-id`, `--json`, `--version` and `--help` have an environment variable. */
export const globalOptions = {
  endpoints: option("list", serviceList, "client ports to connect to, as host[:5001],… or https://host:port,…", {
    short: "e",
    defaultText: "the context, a node on 127.0.0.1:5001,:5002,:5003, or a running demo",
  }),
  context: option("name", text, "the saved context to use", { defaultText: "the current context" }),
  clusterId: option("id", clusterIdText, "act only on this cluster, and fail on any other; suggested writes have it"),
  ca: option("file", pathText, "the CA certificates to trust; enables TLS", {
    defaultText: "ca.crt next to --cert, or the system trust store",
  }),
  cert: option("file", pathText, "the client certificate; enables TLS"),
  key: option("file", pathText, "the certificate's private key", {
    defaultText: "next to --cert: ada.key for ada.crt",
  }),
  user: option("name", text, "the user to authenticate as: name or name:password", {
    defaultText: "none; the password comes from PROA_PASSWORD or a prompt",
  }),
  space: option("name", spaceName, "the space (namespace) to operate on", {
    defaultText: "default",
  }),
  output: option("format", choice("table", "json", "jsonl"), "table, json or jsonl", {
    short: "o",
    defaultText: "table",
  }),
  json: flag("the same as --output json"),
  timeout: option("duration", duration, "how long the whole command may take, such as 150ms, 2s, 5m", {
    defaultText: "5s",
  }),
  quiet: flag("omit confirmations, notes, and negative answers such as a missing key", "q"),
  verbose: flag("log each contacted endpoint and its response to stderr", "v"),
  color: option("when", choice("auto", "always", "never"), "auto, always or never", { defaultText: "auto" }),
  version: flag("print the version and exit", "V"),
} as const;

export type GlobalInput = Input<Record<never, never>, typeof globalOptions>["options"];

/** The variable for `--key`. PROA_KEY is taken: `proa kv watch --exec` passes the changed key in it. */
export const certKeyVariable = "PROA_CERT_KEY";

/** The name of the environment variable for a global flag. */
export function environmentVariableOf(name: string): string | null {
  if (name === "key") return certKeyVariable;
  return ["clusterId", "json", "version"].includes(name) ? null : `PROA_${name.toUpperCase()}`;
}

/** Resolves the effective values. Throws USAGE for an invalid variable or for conflicting flags. */
export function resolveGlobals(input: GlobalInput, env: Environment): Globals {
  if (input.json && input.output !== undefined && input.output !== "json") {
    throw new ProaError("USAGE", `Cannot print in two formats: --json and --output ${input.output}`, {
      hint: "use only one of them",
    });
  }
  return {
    endpoints: input.endpoints ?? fromEnvironment(globalOptions.endpoints, "endpoints", env) ?? null,
    ...givenCredentialOptions(input, env),
    space: input.space ?? fromEnvironment(globalOptions.space, "space", env) ?? null,
    output: input.json ? "json" : (input.output ?? fromEnvironment(globalOptions.output, "output", env) ?? "table"),
    timeoutMs: input.timeout ?? fromEnvironment(globalOptions.timeout, "timeout", env) ?? null,
    quiet: input.quiet || switchOf("quiet", env),
    verbose: input.verbose || switchOf("verbose", env),
    color: input.color ?? fromEnvironment(globalOptions.color, "color", env) ?? "auto",
  };
}

/** The user and the certificate files in flags and variables. Throws USAGE for an invalid variable. */
export function givenCredentialOptions(input: CredentialFlags, env: Environment): Pick<Globals, "tls" | "user"> {
  const files = {
    ca: input.ca ?? fromEnvironment(globalOptions.ca, "ca", env) ?? null,
    cert: input.cert ?? fromEnvironment(globalOptions.cert, "cert", env) ?? null,
    key: input.key ?? fromEnvironment(globalOptions.key, "key", env) ?? null,
  };
  return {
    tls: Object.values(files).every((path) => path === null) ? undefined : files,
    user: input.user ?? fromEnvironment(globalOptions.user, "user", env) ?? null,
  };
}

function fromEnvironment<T>(spec: OptionSpec<T>, name: string, env: Environment): T | undefined {
  const variable = environmentVariableOf(name);
  const value = variable === null ? undefined : env[variable];
  if (variable === null || value === undefined || value === "") return undefined;
  return readVariable(variable, value, (text) => spec.read([text]));
}

function switchOf(name: string, env: Environment): boolean {
  const variable = `PROA_${name.toUpperCase()}`;
  return readVariable(variable, env[variable] ?? "", switchText);
}

/** Parses an environment variable, trimmed unless it takes arbitrary text. Throws USAGE with its name, and without its value. */
export function readVariable<T>(variable: string, value: string, read: (text: string) => T): T {
  try {
    return read(value);
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error;
    if (value !== value.trim()) return readVariable(variable, value.trim(), read);
    throw new ProaError("USAGE", `Cannot use ${variable}: ${error.message}`, {
      hint: `correct it, or run: ${unsetCommand(variable)}`,
    });
  }
}

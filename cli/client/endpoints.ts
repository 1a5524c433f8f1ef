/** Which endpoints a command talks to: the ones it was given, else those of this user's running demo, else the usual ports. */
import { readFileSync } from "node:fs";
import { defaultEndpoints, isEndpoint, isNamedSecure } from "../../src/client/endpoints.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import { demoEndpointsFile } from "../../src/local/paths.ts";
import type { Context, Environment } from "../context.ts";

/** The endpoints of this command, at least one. */
export function endpointsOf(context: Context): readonly string[] {
  return namedEndpoints(context) ?? demoServices(context.env)?.endpoints ?? defaultEndpoints;
}

/** Those that `--endpoints` or PROA_ENDPOINTS names; null where neither does. */
export function namedEndpoints({ globals }: Pick<Context, "globals">): readonly string[] | null {
  return globals.endpoints?.map(withoutScheme) ?? null;
}

function withoutScheme(endpoint: string): string {
  return endpoint.replace(/^https:\/\//, "");
}

/** Replaces the hint to start a demo if PROA_ENDPOINTS or a context chose the endpoints: a demo would not be used. */
export function withVariableNamed(error: unknown, env: Environment, context?: string): unknown {
  const typed = env["PROA_ENDPOINTS"]?.trim() ?? "";
  if (
    (typed === "" && context === undefined) ||
    !(error instanceof ProaError) ||
    error.hint?.includes("proa demo") !== true
  )
    return error;
  const { message, tried, applied, requestId } = error;
  return new ProaError(error.code, message, {
    hint:
      typed === ""
        ? `the context ${context ?? ""} sets these endpoints; to see the others: proa context ls`
        : `PROA_ENDPOINTS=${quoteLine([typed])} names them: start these nodes, or run: unset PROA_ENDPOINTS`,
    tried,
    applied,
    ...(requestId !== undefined && { requestId }),
    cause: error,
  });
}

export interface DemoServices {
  readonly endpoints: readonly string[];
  readonly isSecure: boolean;
}

/** What a running demo has written down; null when none runs, or when its file is not what a demo writes. */
export function demoServices(env: Environment): DemoServices | null {
  const path = demoEndpointsFile(env);
  if (path === null) return null;
  const lines = readIfPresent(path)
    .split("\n")
    .filter((line) => line !== "");
  const endpoints = lines.map(withoutScheme);
  const isWhole = endpoints.length > 0 && endpoints.every(isEndpoint);
  return isWhole ? { endpoints, isSecure: isNamedSecure(lines[0] ?? "") === true } : null;
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return ""; // absent or unreadable: no demo of ours
  }
}

/** Selects a command's endpoints: the given ones, else those of this user's running demo, else the default ports. */
import { defaultEndpoints } from "../../src/api/endpoints.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import { demoServices } from "../../src/demo/demo_services.ts";
import type { Context, Environment } from "../context.ts";

/** The endpoints of this command, at least one. */
export function endpointsOf(context: Context): readonly string[] {
  return explicitEndpoints(context) ?? demoServices(context.env)?.endpoints ?? defaultEndpoints;
}

/** The endpoints from `--endpoints` or PROA_ENDPOINTS; null if neither is set. */
export function explicitEndpoints({ globals }: Pick<Context, "globals">): readonly string[] | null {
  return globals.endpoints?.map(withoutScheme) ?? null;
}

function withoutScheme(endpoint: string): string {
  return endpoint.replace(/^https:\/\//, "");
}

/** Replaces the hint to start a demo if PROA_ENDPOINTS or a context chose the endpoints: a demo would not be used. */
export function withEndpointSourceHint(error: unknown, env: Environment, context?: string): unknown {
  const envEndpoints = env["PROA_ENDPOINTS"]?.trim() ?? "";
  if (!(error instanceof ProaError) || error.reason !== "no_endpoint") return error;
  if (envEndpoints !== "") {
    const source = `PROA_ENDPOINTS=${quoteLine([envEndpoints])}`;
    return error.with({ hint: `the endpoints come from ${source}: start these nodes, or run: unset PROA_ENDPOINTS` });
  }
  if (context === undefined) return error;
  return error.with({ hint: `the context ${context} sets these endpoints; to see the others: proa context ls` });
}

export { demoServices };

/** Selects a command's endpoints: the given ones, else those of this user's running demo, else the default ports. */
import { defaultEndpoints } from "../../src/api/endpoints.ts";
import { demoServices } from "../../src/demo/demo_services.ts";
import type { Context } from "../context.ts";

/** The endpoints of this command, at least one. */
export function endpointsOf(context: Pick<Context, "globals" | "env">): readonly string[] {
  return explicitEndpoints(context) ?? demoServices(context.env)?.endpoints ?? defaultEndpoints;
}

/** The endpoints from `--endpoints` or PROA_ENDPOINTS; null if neither is set. */
export function explicitEndpoints({ globals }: Pick<Context, "globals">): readonly string[] | null {
  return globals.endpoints?.map((endpoint) => endpoint.replace(/^https:\/\//, "")) ?? null;
}

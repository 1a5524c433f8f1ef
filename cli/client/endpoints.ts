/** Selects a command's endpoints: the given ones, else the default ports if they have a node, else this user's demo. */
import { defaultEndpoints } from "../../src/api/endpoints.ts";
import { demoServices, hasDefaultPort } from "../../src/demo/demo_services.ts";
import type { Context } from "../context.ts";

/** By the identity of the list that the context gave, so that endpoints which a command selects itself stay as they are. */
const followed = new WeakMap<readonly string[], { readonly endpoints: readonly string[] | null }>();

/** Makes a running command use the endpoints that its saved context has at the time, as `keeper` reports them. */
export function followEndpoints(
  { endpoints }: Context["globals"],
  keeper: { readonly endpoints: readonly string[] | null },
): void {
  if (endpoints !== null) followed.set(endpoints, keeper);
}

/** The present endpoints of the saved context; null unless the command follows them. */
export function followedEndpoints({ globals: { endpoints } }: Pick<Context, "globals">): readonly string[] | null {
  return endpoints && (followed.get(endpoints)?.endpoints ?? null);
}

/** The endpoints of this command, at least one. */
export function endpointsOf(context: Pick<Context, "globals" | "env">): readonly string[] {
  return explicitEndpoints(context) ?? demoServices(context.env)?.endpoints ?? defaultEndpoints;
}

/** Notices a node that has started beside the demo. A demo on the default ports needs no request. */
export async function preferRealNode({ globals, env }: Pick<Context, "globals" | "env">): Promise<void> {
  const demo = globals.endpoints === null ? demoServices(env) : null;
  if (demo === null || hasDefaultPort(demo)) return;
  await (await import("../../src/demo/real_node.ts")).recordRealNode(env);
}

/** The endpoints from `--endpoints` or PROA_ENDPOINTS; null if neither is set. */
export function explicitEndpoints({ globals }: Pick<Context, "globals">): readonly string[] | null {
  const given = globals.endpoints?.map((endpoint) => endpoint.replace(/^https:\/\//, ""));
  return followedEndpoints({ globals }) ?? given ?? null;
}

/** Describes the connection of a command to the programs that it starts. src/client/parent_command.ts reads the description. */
import { resolve } from "node:path";
import type { Context, Environment } from "../context.ts";
import type { GlobalInput } from "../parser/global_options.ts";
import { endpointsOf, followedEndpoints } from "../client/endpoints.ts";
import { hasSecureScheme } from "../../src/api/endpoints.ts";
import { checksumsOf, type Parent, parentVariable } from "../../src/client/parent_command.ts";

const spaceFlags = ["space", "context"] as const;

/** Empty if a program finds the same connection in `shell`, the variables that it inherits. */
export function jobVariables(typed: GlobalInput, context: Context, shell: Environment): Environment {
  const { globals } = context;
  if ((typed.context ?? typed.endpoints ?? typed.clusterId ?? typed.space ?? globals.context) === undefined) return {};
  // The job does not get --cert, and must not send a password without the TLS that this flag has enabled.
  const withScheme = (endpoint: string): string =>
    globals.tls !== undefined && hasSecureScheme(endpoint) === null ? `https://${endpoint}` : endpoint;
  const parent: Parent = {
    flags: {
      context: typed.context,
      endpoints: typed.endpoints?.map(withScheme),
      ca: typed.ca === undefined ? undefined : resolve(typed.ca),
      clusterId: typed.clusterId,
      // Without --cert, the current context may apply to the job, but its space must not.
      space: globals.space ?? (typed.cert === undefined ? undefined : "default"),
    },
    context: globals.context ?? null,
    usesConnectionVariable: globals.connection !== undefined,
    endpoints: endpointsOf(context),
    ...(followedEndpoints(context) !== null && { followsContext: true }),
    spaceFlag: globals.space === null ? null : (spaceFlags.find((name) => typed[name] !== undefined) ?? null),
    checksums: checksumsOf(shell),
  };
  return { [parentVariable]: JSON.stringify(parent) };
}

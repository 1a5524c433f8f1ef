/** Describes the connection of a command to the programs that it starts. src/client/parent_command.ts reads the description. */
import { resolve } from "node:path";
import type { Context, Environment } from "../context.ts";
import type { GlobalInput } from "../parser/global_options.ts";
import { endpointsOf, followedEndpoints } from "../client/endpoints.ts";
import { contextsFile, givenCredentials } from "../../src/client/contexts.ts";
import { checksumsOf, type Parent, parentVariable } from "../../src/client/parent_command.ts";

/** Empty if a program finds the same connection in `shell`, the variables that it inherits. */
export function jobVariables(typed: GlobalInput, context: Context, shell: Environment): Environment {
  const { globals } = context;
  const flags = {
    context: typed.context,
    endpoints: typed.endpoints,
    clusterId: typed.clusterId,
    space: typed.space,
    user: givenCredentials(typed.user, {}).user,
    ca: typed.ca && resolve(typed.ca),
    cert: typed.cert && resolve(typed.cert),
    key: typed.key && resolve(typed.key),
  };
  if (globals.context === undefined && Object.values(flags).every((value) => value === undefined)) return {};
  const parent: Parent = {
    flags,
    context: globals.context ?? null,
    contextsFile: contextsFile(shell),
    usesConnectionVariable: globals.connection !== undefined,
    endpoints: endpointsOf(context),
    ...(followedEndpoints(context) !== null && { followsContext: true }),
    space: globals.space,
    checksums: checksumsOf(shell),
  };
  return { [parentVariable]: JSON.stringify(parent) };
}

/** Gives a program that proa starts the connection that `--cluster-id` has checked. */
import { connectionFlags } from "../client/connection_options.ts";
import { variablesOfConnection } from "../client/required_cluster.ts";
import type { Context, Environment } from "../context.ts";
import { environmentVariableOf } from "../parser/global_options.ts";
import { connectionVariable } from "../../src/client/contexts.ts";

/**
 * The changes to the inherited environment; undefined removes a variable. With `--cluster-id`, the shell's variables may
 * lead to another cluster than the command uses. Without that flag, a program inherits them unchanged, as in 0.6.0.
 */
export function connectionForProgram(context: Context): Environment {
  const { authentication, credentialFlags, env, globals } = context;
  if (authentication.clusterId === undefined) return {};
  // A lock may be in another space than the keys of its job.
  const flags = connectionFlags(context).filter(([name]) => name !== "--space");
  return {
    ...Object.fromEntries(variablesOfConnection.map((name) => [name, env[name]])),
    ...(globals.connection === undefined && { [connectionVariable]: undefined }),
    ...Object.fromEntries(flags.map(([name, value]) => [environmentVariableOf(name.slice(2)) ?? name, value])),
    ...(credentialFlags?.user !== undefined && { PROA_USER: credentialFlags.user }),
  };
}

/** The command line's part of `--init` and of joining with a token: the token's sources, the output and the context. */
import { joinTokenPrefix, parseJoinToken } from "../../../src/auth/join_token.ts";
import { withContext } from "../../../src/client/contexts.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { Logger } from "../../../src/lib/logger.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { followMovedNode } from "../../client/moved_node.ts";
import { changeContexts, type ContextStore, withSavedContext } from "../../client/context_store.ts";
import type { NodeValues } from "../../config/node_settings.ts";
import type { Context, Environment } from "../../context.ts";
import { readTokenFile } from "../token/subcommands.ts";
import type { ManagedOptions, AdministratorAccess } from "../../../src/server/settings.ts";
import { isSameFile } from "../../../src/lib/same_file.ts";

export interface ManagedFlags {
  readonly token: string | undefined;
  readonly tokenFile: string | undefined;
  readonly newCa: boolean;
}

export function managedOptions(
  values: NodeValues,
  flags: ManagedFlags,
  { env, output, runtime }: Context,
  logger: Logger,
): ManagedOptions {
  if (flags.newCa && values.init !== true) throw new ProaError("USAGE", "--new-ca requires --init");
  return {
    init: values.init === true,
    newCa: flags.newCa,
    token: tokenSource(values, flags, env),

    learner: values.learner === true,

    onInitialized({ text, id, caFingerprint }, endpoint) {
      logger.log("info", "cluster initialized with TLS and users", { token_id: id });
      if (caFingerprint === null) return; // the operator has the pre-shared token already
      // Other users of a host can read the arguments of a process, but not its environment.
      const join = `PROA_JOIN_TOKEN=${text} proa node start --join ${quoteWord(endpoint.replace(/:5001$/, ""))}`;
      output.result(
        { token: text, token_id: id, endpoint },
        () => `To add a host within the next 24 hours, run there:\n\n  ${join}\n\n`,
      );
    },
    onAdministrator(access) {
      try {
        saveAdministratorContext(access, { env, runtime }, logger);
      } catch (error) {
        if (!(error instanceof ProaError)) throw error;
        logger.log("warn", "no context saved", { reason: error.message, hint: `use --cert ${access.cert}` });
      }
    },
  };
}

/** Warns if commands without flags would not reach the node at `endpoint`, such as after a trial of `--init`. */
export function warnIfOtherContext(endpoint: string, env: Environment, logger: Logger): void {
  try {
    const { context, endpoints = [] } = withContext({}, { env, name: undefined });
    if (context === undefined || endpoints.includes(endpoint)) return;
    const hint = "to reach this node, run proa context use --none";
    logger.log("warn", "commands use the current context", { context, hint });
  } catch (error) {
    if (!(error instanceof ProaError)) throw error; // the commands themselves report a malformed contexts file
  }
}

function tokenSource({ tokenFile }: NodeValues, flags: ManagedFlags, env: Environment): ManagedOptions["token"] {
  if (flags.token !== undefined && flags.tokenFile !== undefined)
    throw new ProaError("USAGE", "Use either --token or --token-file");
  // PROA_TOKEN normally holds the access token of a user.
  const general = env["PROA_TOKEN"]?.includes(joinTokenPrefix) === true ? env["PROA_TOKEN"] : undefined;
  const variable = env["PROA_JOIN_TOKEN"] === "" ? general : (env["PROA_JOIN_TOKEN"] ?? general);
  const text = flags.tokenFile === undefined ? (flags.token ?? variable) : undefined;
  if (text !== undefined) return () => parseJoinToken(text);
  if (tokenFile === undefined) return null;
  return () => readTokenFile(tokenFile);
}

/** Updates the context that uses this node's files, or adds one. The context of another cluster is never replaced. */
function saveAdministratorContext(
  { cluster, isNewCluster, ...connection }: AdministratorAccess,
  store: ContextStore,
  logger: Logger,
): void {
  const saved = { name: cluster, isNew: false };
  const { current } = changeContexts(store, (before) => {
    const all = isNewCluster ? before : followMovedNode(before, connection);
    const { contexts } = all;
    let name = cluster;
    for (let number = 2; contexts.has(name) && !isSameFile(contexts.get(name)?.cert, connection.cert); number++)
      name = `${cluster}-${number}`;
    Object.assign(saved, { name, isNew: !contexts.has(name) });
    return withSavedContext(all, name, { ...contexts.get(name), ...connection }, { use: isNewCluster });
  });
  if (saved.isNew)
    logger.log("info", "administrator context saved", { context: saved.name, current: current === saved.name });
}

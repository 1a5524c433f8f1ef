/** The command line's part of `--init` and of joining with a token: the token's sources, the output and the context. */
import { readFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { restrictOutput } from "../../output/private_output.ts";
import { joinTokenPrefix, parseJoinToken } from "../../../src/auth/join_token.ts";
import { type Contexts, type SavedContext, withContext } from "../../../src/client/contexts.ts";
import { ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import type { Logger } from "../../../src/lib/logger.ts";
import { joinCommand, quoteWord } from "../../../src/lib/text/shell_quote.ts";
import { changeContexts, withSavedContext } from "../../../src/client/context/store.ts";
import type { NodeValues } from "../../../src/server/node_settings.ts";
import type { Context, Environment } from "../../context.ts";
import type { Invitation, StartReport } from "../../process/detached.ts";
import { readTokenFile } from "../token/subcommands.ts";
import type { AdministratorAccess, ManagedOptions } from "../../../src/server/settings.ts";
import { isSameFile } from "../../../src/lib/files/same_file.ts";
import { hasCode } from "../../../src/lib/system_errors.ts";
import type { RequestOf } from "../index.ts";

export type ManagedFlags = Pick<RequestOf<"node start">, "token" | "tokenFile" | "newCa"> & {
  /** Set for the node of `--detach`. */
  readonly tellParent?: ((report: StartReport) => void) | null;
  /** Also called if the context could not be saved. */
  readonly onContextSaved?: () => void;
};

export function managedOptions(
  values: NodeValues,
  flags: ManagedFlags,
  { env, output }: Context,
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
      const invitation = { token: text, token_id: id, endpoint };
      if (flags.tellParent) return flags.tellParent({ invitation });
      restrictOutput();
      output.result(invitation, () => invitationText(invitation, []));
    },
    onRemoved: () => flags.tellParent?.({ isRemoved: true }),
    onAdministrator(access) {
      try {
        saveAdministratorContext(access, env, logger);
      } catch (error) {
        if (!(error instanceof ProaError)) throw error;
        logger.log("warn", "no context saved", { reason: error.message, hint: `use --cert ${quoteWord(access.cert)}` });
      }
      flags.onContextSaved?.();
    },
  };
}

/** `flags` are added to the command that joins. */
export function invitationText({ token, endpoint }: Invitation, flags: readonly string[]): string {
  const join = joinCommand(token, [endpoint.replace(/:5001$/, ""), ...flags]);
  return `To add a host within the next 24 hours, run there:\n\n  ${join}\n\n`;
}

/** Warns if commands without flags would not reach the node at `endpoint`, such as after a trial of `--init`. */
export function warnIfOtherContext(endpoint: string, env: Environment, logger: Logger): void {
  // The commands themselves report a malformed contexts file.
  const { context, endpoints = [] } = unlessFailed(() => withContext({}, { env, name: undefined })) ?? {};
  if (context === undefined || endpoints.includes(endpoint)) return;
  logOtherContext(context, "--none", logger);
}

function logOtherContext(context: string, choice: string, logger: Logger): void {
  const hint = `to reach this node, run proa context use ${quoteWord(choice)}`;
  logger.log("warn", "commands use the current context", { context, hint });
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

/** Updates the context that uses this node's files, or adds one. Neither the context of another cluster nor the choice of the current context is replaced. */
function saveAdministratorContext(
  { cluster, isNewCluster, ...connection }: AdministratorAccess,
  env: Environment,
  logger: Logger,
): void {
  const saved = { name: cluster, isNew: false };
  const { current } = changeContexts(env, (before) => {
    const all = isNewCluster ? before : followMovedNode(before, connection);
    const { contexts } = all;
    let name = cluster;
    for (let number = 2; contexts.has(name) && !isSameFile(contexts.get(name)?.cert, connection.cert); number++)
      name = `${cluster}-${number}`;
    Object.assign(saved, { name, isNew: !contexts.has(name) });
    const use = isNewCluster && all.current === null;
    return withSavedContext(all, name, { ...contexts.get(name), ...connection }, { use });
  });
  if (saved.isNew)
    logger.log("info", "administrator context saved", { context: saved.name, current: current === saved.name });
  if (isNewCluster && current !== null && current !== saved.name) logOtherContext(current, saved.name, logger);
}

/** After a move of the data directory, redirects the contexts that use its former `pki` directory to the new one. */
function followMovedNode(
  before: Contexts,
  node: { readonly endpoints: readonly string[]; readonly cert: string },
): Contexts {
  const { current, contexts } = before;
  const cert = resolve(node.cert);
  const all = [...contexts.values()];
  // A directory that was copied with hard links shares its files only until they are renewed.
  if (all.some((saved) => isSameFile(saved.cert && dirname(saved.cert), dirname(cert)) && isSameFile(saved.cert, cert)))
    return before;
  const candidates = all.filter(
    (saved) => saved.endpoints.some((each) => node.endpoints.includes(each)) && isFormerFile(saved.cert, cert),
  );
  // Several nodes of one cluster may have moved on this host. Each node lists its own endpoint first.
  const former = (candidates.find(({ endpoints }) => endpoints[0] === node.endpoints[0]) ?? candidates[0])?.cert;
  if (former === undefined) return before;
  const moved = (path: string | undefined): string | undefined =>
    path !== undefined && isSameFile(dirname(path), dirname(former)) ? join(dirname(cert), basename(path)) : path;
  const update = (saved: SavedContext): SavedContext => ({
    ...saved,
    ca: moved(saved.ca),
    cert: moved(saved.cert),
    key: moved(saved.key),
  });
  return { current, contexts: new Map([...contexts].map(([name, saved]) => [name, update(saved)])) };
}

/** Whether `path` is a managed certificate that no longer exists, or of which `cert` is a copy. */
function isFormerFile(path: string | undefined, cert: string): boolean {
  if (path === undefined || basename(path) !== basename(cert) || basename(dirname(path)) !== "pki") return false;
  try {
    return readFileSync(path).equals(readFileSync(cert));
  } catch (error) {
    return hasCode(error, "ENOENT");
  }
}

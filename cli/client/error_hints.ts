/**
 * Writes the hint of a failed command from the facts of its error, and from what only the CLI knows: the command, its
 * flags and its context. It never reads a message, and changes a code only for a refused certificate. Only a failure
 * or a diagnosis loads this file.
 */
import { readFileSync } from "node:fs";
import type { Context } from "../context.ts";
import { stderrIsTerminal } from "../output/output.ts";
import type { Command } from "../parser/command.ts";
import { connectionFlags, connectionFlagsForOthers } from "./connection_options.ts";
import { connectionSettings } from "./contexts.ts";
import { withPortDiagnosis } from "./replicate_ports.ts";
import { stoppedNodeHint } from "./stopped_node.ts";
import { clientCommandOf, identifyClusterFor, targetFlags, withConnection } from "./suggested_commands.ts";
import { connectionVariable, readContexts, type SavedContext } from "../../src/client/contexts.ts";
import { isShortTimeout, withShortTimeout } from "../../src/client/call_errors.ts";
import { mapCommands } from "../../src/lib/messages/connected_command.ts";
import { type Hint, type HintPart, proa, type ProaError, type SuggestedCommand } from "../../src/lib/errors.ts";
import { quoteLine, unsetCommand, optionWords, operandWords, prefixFlags } from "../../src/lib/text/shell_quote.ts";
import { durationText } from "../../src/lib/time/duration.ts";
import { lifetimeMsMin } from "../../src/lib/messages/export_advice.ts";
import { errorCode } from "../../src/lib/system_errors.ts";
import { isTypableKey, percentEncode } from "../../src/lib/text/key_text.ts";
import { backdateMs } from "../../src/net/tls/issue_time.ts";
import { certificateLifetimeMsDefault } from "../../src/net/tls/member_certificate.ts";
import { shownPath } from "../../src/lib/files/shown_path.ts";

export interface FailedCommand {
  readonly declared: Pick<Command, "options" | "readsThenWrites" | "writesManyKeys">;
  readonly args: Readonly<Record<string, unknown>>;
  readonly options: Readonly<Record<string, unknown>>;
  readonly context: Context;
  /** Whether the command is a client of the cluster that the global options select. */
  readonly isClient: boolean;
  readonly hasTypedEndpoints: boolean;
}

const explainTimeoutMs = 1500;
const importHint = "run proa context export on a host of the cluster, and proa context import on this machine";

/** The error as the user sees it: with the cause that its attempts show, and with commands that work as printed. */
export async function explain(thrown: ProaError, failed: FailedCommand): Promise<ProaError> {
  const timed = withTimeoutCause(thrown, failed.context);
  const error = await withPortDiagnosis(
    await withCertificateCause(timed, failed.context),
    failed.context.authentication,
  );
  if (!failed.isClient) return error;
  const parts = [(await hintForCause(error, failed)) ?? error.hintParts].flat();
  if (parts.length === 0) return error;
  if (error.attempts.length === 0) await identifyClusterFor(parts, failed.context);
  const rendered = mapCommands(parts, (command) => render(command, error, failed));
  return error.with({ hint: withoutRepeats(rendered) });
}

/** The grants for several keys can widen to the same grant for their prefix. */
function withoutRepeats(parts: readonly HintPart[]): readonly HintPart[] {
  const isRepeat = (at: number): boolean =>
    parts[at - 1] === " && " && JSON.stringify(parts[at]) === JSON.stringify(parts[at - 2]);
  return parts.filter((_, at) => !isRepeat(at) && !isRepeat(at + 1));
}

/** A node that had no time to respond is not down. */
function withTimeoutCause(error: ProaError, { globals }: Context): ProaError {
  const { code, attempts, tried } = error;
  const isOutage = ["UNREACHABLE", "READ_TIMEOUT", "WAIT_TIMEOUT", "CHECK_FAILED"].includes(code);
  const isSilence = tried.length === 0 ? code === "READ_TIMEOUT" : attempts.some(({ cause }) => cause === "timeout");
  return isShortTimeout(globals.timeoutMs) && isOutage && isSilence ? withShortTimeout(error) : error;
}

/** A refused certificate is not an outage, even if a command reports only that no node has responded. */
async function withCertificateCause(error: ProaError, { globals, env, authentication }: Context): Promise<ProaError> {
  const { code, reason, subject, attempts, tried } = error;
  if (reason === "unreadable_file" && globals.context !== undefined) {
    const { ca, cert, key } = readContexts(env).contexts.get(globals.context) ?? {};
    if (subject === undefined || ![ca, cert, key].some((path) => path !== undefined && shownPath(path) === subject))
      return error;
    const message = `${error.message} (required by the context ${globals.context})`;
    return error.with({ message, hint: contextFileHint(error, { globals, env }) });
  }
  const refused = attempts.find(({ cause }) => cause === "certificate");
  const hasResponse =
    tried.length > attempts.length || attempts.some(({ cause }) => cause === "rejected" || cause === "no_leader");
  if (refused === undefined || hasResponse || error.exit === 8 || code === "OUTCOME_UNKNOWN") return error;
  const refusal = await authentication.security.explain(refused.endpoint, explainTimeoutMs);
  if (refusal === null) return error;
  // Other codes state an outcome, such as a lost lock or the end of a wait, and only gain the cause.
  const isOutage = error.exit === 3 || code === "CHECK_FAILED";
  const areAllRefused = attempts.every(({ cause }) => cause === "certificate");
  const { message, hint } = refusal;
  return error.with({
    code: isOutage && areAllRefused ? "TLS_FAILED" : code,
    message,
    reason: "certificate_refused",
    subject: refusal.subject,
    hint,
  });
}

function contextFileHint(error: ProaError, { globals, env }: Pick<Context, "globals" | "env">): Hint {
  const fix = errorCode(error.cause) === "EACCES" ? error.hintParts : ["restore the file"];
  const isNamedByVariable = (env["PROA_CONTEXT"]?.trim() ?? "") !== "";
  const leave =
    globals.isContextTyped === true
      ? "omit --context"
      : isNamedByVariable
        ? unsetCommand("PROA_CONTEXT")
        : proa`context use --none`;
  return [
    ...fix,
    "; to leave the context: ",
    leave,
    "; to delete it: ",
    proa`context rm ${operandWords([globals.context ?? ""])}`,
  ];
}

/** A hint that depends on where the connection settings come from; null if the error's own hint is right. */
async function hintForCause(
  error: ProaError,
  { declared, context, hasTypedEndpoints }: FailedCommand,
): Promise<Hint | null> {
  const { code, reason, attempts } = error;
  const { globals, env } = context;
  if (reason === "tls_required") return tlsRequiredHint(context);
  // A subject marks a fault that new credentials cannot fix, such as a host name that the server's certificate lacks.
  if (reason === "certificate_refused" || (code === "TLS_FAILED" && reason !== "unreadable_file"))
    return error.subject === undefined ? renewalHint(context) : null;
  const [only, other] = attempts;
  if (other === undefined && only?.cause === "connection_refused" && only.endpoint.endsWith(":443")) {
    const port = `https:// defaults to port 443, but a node to port 5001: use --endpoints https://${only.endpoint.slice(0, -4)}:5001`;
    return globals.tls === undefined ? `${port}; to get credentials, ${importHint}` : port;
  }
  // The error suggests a demo, which these endpoints would not reach.
  if (reason !== "no_endpoint") return null;
  const start = "start the node on its host with: proa node start --existing";
  const canStartCluster = "local" in declared.options;
  if (hasTypedEndpoints) return canStartCluster ? null : `check the address, or ${start}`;
  const variable = env["PROA_ENDPOINTS"]?.trim() ?? "";
  if (variable !== "")
    return `the endpoints come from PROA_ENDPOINTS=${quoteLine([variable])}: start these nodes, or run: ${unsetCommand("PROA_ENDPOINTS")}`;
  if (globals.connection !== undefined) return `${connectionVariable} sets these endpoints; ${start}`;
  if (globals.context === undefined) return stoppedNodeHint(env);
  return [`the context ${globals.context} sets these endpoints; ${start}; to see other contexts: `, proa`context ls`];
}

function tlsRequiredHint({ globals, env }: Context): string {
  if (globals.connection !== undefined)
    return `run proa context export on a host of the cluster, and store its output in ${connectionVariable}`;
  const { current, contexts } = readContexts(env);
  const saved = globals.context === undefined ? contexts.get(current ?? "") : undefined;
  if (current === null || saved === undefined || (saved.ca ?? saved.cert) === undefined)
    return `${importHint}; or specify the cluster's CA with --ca ca.crt`;
  const reason = `the credentials of the context ${current} were not used, because it does not list these endpoints`;
  return `${reason}; to use them, add ${quoteLine(["--context", current])}; for another cluster, ${importHint}`;
}

async function renewalHint(context: Context): Promise<Hint | null> {
  const steps = await renewalSteps(context);
  const { context: name } = context.globals;
  const origin =
    name === undefined ? `the certificates come from ${connectionVariable}` : `the context ${name} was imported`;
  const cause = `${origin}; if the CA was rotated or the certificate has expired, `;
  return steps === null ? null : [cause, ...steps];
}

/** The steps that replace an imported context or PROA_CONNECTION for the same user; null if neither is in use. */
export async function renewalSteps({ globals, env }: Context): Promise<readonly HintPart[] | null> {
  const { context: name, connection, tls } = globals;
  if (connection !== undefined && tls?.inline !== undefined) {
    const { cert } = tls.inline;
    const { file, command } = await exportCommand(connection, cert === undefined ? null : () => cert);
    return ["run as root, such as on a host: ", `${command}; store the content of ${file} in ${connectionVariable}`];
  }
  const saved = name === undefined ? undefined : readContexts(env).contexts.get(name);
  if (name === undefined || saved === undefined) return null;
  const { usesImportedFiles } = await import("../../src/client/context/store.ts");
  if (!usesImportedFiles(env, name, connectionSettings(globals, env))) return null;
  const { cert } = saved;
  const { file, command } = await exportCommand(saved, cert === undefined ? null : () => readFileSync(cert, "utf8"));
  return [
    "run as root, such as on a host: ",
    `${command}; copy the file, and run here: `,
    proa`context import ${file} --replace --name ${name}`,
  ];
}

async function exportCommand(
  saved: SavedContext,
  readCertificate: (() => string) | null,
): Promise<{ readonly file: string; readonly command: string }> {
  const { name = "USER", shortLifetimeMs } = readCertificate === null ? {} : await termsOf(readCertificate);
  const user = saved.user ?? name;
  const file = `${user.replaceAll(/[^\w@.]/g, "_")}.json`;
  // A certificate would let the user sign in without the password.
  const hasOnlyPassword = saved.user !== undefined && readCertificate === null;
  const options = [
    ...optionWords("for", user),
    ...(hasOnlyPassword ? ["--no-certificate"] : []),
    ...(shortLifetimeMs === undefined ? [] : ["--lifetime", durationText(shortLifetimeMs)]),
    ...(saved.space ? ["--space", saved.space] : []),
  ];
  // A context does not record whether its certificate was renewable.
  const limit = shortLifetimeMs === undefined ? "" : "; add --no-renew if the access is meant to end";
  return { file, command: `proa context export ${quoteLine([file, ...options])}${limit}` };
}

/** The user of a certificate, and its lifetime if that is less than the default. */
async function termsOf(
  readCertificate: () => string,
): Promise<{ readonly name?: string; readonly shortLifetimeMs?: number }> {
  const { certificateDetails, parseCertificate } = await import("../../src/net/tls/inspect.ts");
  try {
    const { name, from, until } = certificateDetails(parseCertificate(readCertificate(), "the certificate"));
    const lifetimeMs = until.getTime() - from.getTime() - backdateMs;
    const isShort = lifetimeMs >= lifetimeMsMin && lifetimeMs < certificateLifetimeMsDefault;
    return { name, ...(isShort && { shortLifetimeMs: lifetimeMs }) };
  } catch {
    return {}; // the certificate is missing or corrupt
  }
}

/** Completes a suggested command. Changes to users and roles after a denial are for an administrator to run. */
function render(suggested: SuggestedCommand, { code, reason }: ProaError, failed: FailedCommand): readonly HintPart[] {
  const { command } = suggested;
  const { context } = failed;
  // The cluster that has responded is not the one that the user wants.
  const target = reason === "other_cluster" ? [] : targetFlags(suggested, context);
  const isDenial = code === "FORBIDDEN" || code === "UNAUTHORIZED";
  const isForOthers = isDenial && clientCommandOf(suggested)?.managesAccess === true;
  const ownFlags = connectionFlags(context).filter(([flag]) => flag !== "--user" || code !== "UNAUTHORIZED");
  const words = code === "FORBIDDEN" ? widenGrant(command, failed) : fillPlaceholders(command, failed);
  const connection = isForOthers ? connectionFlagsForOthers(context) : ownFlags;
  const connected = withConnection({ command: words }, { connection, target });
  // Otherwise the command would send this user's PROA_PASSWORD, instead of asking for the right password.
  const ownUser = context.globals.user?.split(":")[0];
  const [flag, user] = (words.includes("--") ? words.slice(0, words.indexOf("--")) : words).slice(-2);
  const isOtherUser = ownUser !== undefined && flag === "--user" && user !== ownUser;
  const hidesPassword = isOtherUser && context.env["PROA_PASSWORD"] !== undefined && stderrIsTerminal();
  return hidesPassword && context.output.mode === "table" ? ["env -u PROA_PASSWORD ", connected] : [connected];
}

/** A node suggests the grant for the one request that it has denied. The command may need more. */
function widenGrant(command: readonly string[], { declared, options }: FailedCommand): readonly string[] {
  const [, group, verb, role = "", access = "", key = "-", ...rest] = command;
  if (group !== "role" || verb !== "grant" || !["read", "write", "readwrite"].includes(access)) return command;
  const isOneKey = !key.startsWith("-") && [undefined, "--space", "--user"].includes(rest[0]);
  const { prefix = key.slice(0, key.lastIndexOf("/") + 1), dryRun } = options;
  if (declared.writesManyKeys === true && isOneKey && typeof prefix === "string" && prefix !== "")
    return proa`role grant ${role} readwrite ${optionWords("prefix", prefix)} ${prefixFlags(prefix)} ${rest}`.command;
  return declared.readsThenWrites === true && dryRun !== true ? command.with(4, "readwrite") : command;
}

/** A node writes its hints for all clients, so a command may end in a placeholder for a name that this command knows. */
function fillPlaceholders(command: readonly string[], { context, args, options }: FailedCommand): readonly string[] {
  const { space, user } = context.globals;
  const userName = user?.split(":")[0];
  const names: Readonly<Record<string, unknown>> = {
    "space create NAME": space,
    "user passwd NAME": userName,
    "auth token --user NAME": userName,
    "kv get --json KEY": args["key"],
  };
  const name = names[command.slice(1).join(" ")];
  if (typeof name !== "string") return command;
  const start = command.slice(0, -1);
  if (start.at(-1) === "--user") return [...start, name];
  if (command.at(-1) !== "KEY") return [...start, ...operandWords([name])];
  const given = typeof options["keyEncoding"] === "string" ? options["keyEncoding"] : "text";
  const [key, encoding] =
    given === "text" && !isTypableKey(name) ? [percentEncode(Buffer.from(name)), "percent"] : [name, given];
  return [...start, ...(encoding === "text" ? [] : ["--key-encoding", encoding]), ...operandWords([key])];
}

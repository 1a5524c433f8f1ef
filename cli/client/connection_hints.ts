/** Explains why a secure connection failed, and leads to a context that works. */
import { readFileSync } from "node:fs";
import type { Context } from "../context.ts";
import { connectionSettings } from "./contexts.ts";
import { usesImportedFiles } from "./context_store.ts";
import { rootRole } from "../../src/auth/rules.ts";
import { readContexts, type SavedContext } from "../../src/client/contexts.ts";
import { processSecurity } from "../../src/client/security.ts";
import type { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import { certificateDetails, parseCertificate } from "../../src/net/tls/inspect.ts";

const explainTimeoutMs = 1500;
const importHint = "run proa context export on a host of the cluster, and proa context import on this machine";

/** Returns any other error unchanged. Never changes the code of an error. */
export async function withTlsDiagnosis(error: ProaError, context: Context): Promise<ProaError> {
  if (error.reason === "tls_required") return error.with({ hint: tlsRequiredHint(context) });
  const rejection = error.code === "TLS_FAILED" ? error : await rejectionBehind(error);
  if (rejection !== null)
    return error.with({ message: rejection.message, hint: renewalHint(rejection, context) ?? rejection.hint });
  const host = /^(\S+):443: connection refused$/.exec(error.tried.length === 1 ? (error.tried[0] ?? "") : "")?.[1];
  if (host === undefined) return error;
  const port = `https:// defaults to port 443, but a node to port 5001: use --endpoints https://${host}:5001`;
  return error.with({ hint: context.globals.tls === undefined ? `${port}; to get credentials, ${importHint}` : port });
}

/** Commands that survey the nodes report only that none has responded. */
async function rejectionBehind({ reason, tried }: ProaError): Promise<ProaError | null> {
  const rejected = tried.flatMap((line) => /^(\S+): certificate refused/.exec(line)?.[1] ?? []);
  const [endpoint] = rejected;
  if (endpoint === undefined || (reason !== "no_endpoint" && rejected.length < tried.length)) return null;
  return await processSecurity().explain(endpoint, explainTimeoutMs);
}

function tlsRequiredHint({ globals, env }: Context): string {
  const { current, contexts } = readContexts(env);
  const saved = globals.context === undefined ? contexts.get(current ?? "") : undefined;
  if (current === null || saved === undefined || (saved.ca ?? saved.cert) === undefined)
    return `${importHint}; or specify the cluster's CA with --ca ca.crt`;
  const reason = `the credentials of the context ${current} were not used, because it does not list these endpoints`;
  return `${reason}; to use them, add ${quoteLine(["--context", current])}; for another cluster, ${importHint}`;
}

/** The commands that replace an imported context with one for the same user; null if no such context is in use. */
function renewalHint({ reason }: ProaError, { globals, env }: Context): string | null {
  const { context: name } = globals;
  const saved = name === undefined ? undefined : readContexts(env).contexts.get(name);
  if (name === undefined || saved === undefined || reason === "unreadable_file") return null;
  if (!usesImportedFiles(env, name, connectionSettings(globals, env))) return null;
  const user = userOf(saved);
  const file = `${user.replaceAll(/[^\w@.]/g, "_")}.json`;
  const options = [...(user === rootRole ? [] : ["--for", user]), ...(saved.space ? ["--space", saved.space] : [])];
  return (
    `the context ${name} was imported; if the CA was rotated or the certificate has expired, run on a host: ` +
    `proa context export ${quoteLine([file, ...options])}; copy the file, and run here: ` +
    `proa context import ${quoteLine([file, "--replace", "--name", name])}`
  );
}

function userOf({ user, cert }: SavedContext): string {
  if (user !== undefined || cert === undefined) return user ?? "USER";
  try {
    return certificateDetails(parseCertificate(readFileSync(cert, "utf8"), cert)).name;
  } catch {
    return "USER"; // the file is missing or corrupt
  }
}

/** `proa context export`: writes the connection file with which another machine reaches this cluster. */
import { existsSync, fchmodSync, fstatSync } from "node:fs";
import { dirname, join } from "node:path";
import { connectionSummary } from "./connection_details.ts";
import { failWithoutPassword } from "../../input/password.ts";
import { adminOf } from "../../client/admin.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { tlsPathsOf } from "../../client/security.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";
import { out, stdoutIsTerminal, warn } from "../../output/output.ts";
import { namesStdout, OutputStream } from "../../output/output_stream.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { RequestOf } from "../index.ts";
import { replaceFile } from "../../../src/lib/atomic_file.ts";
import { type Connection, connectionText } from "../../../src/client/connection_file.ts";
import { asContextName, isContextName } from "../../../src/lib/context_name.ts";
import { HttpClient } from "../../../src/client/http/client.ts";
import { nodeTimeoutMsMax } from "../../../src/client/retry.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { isLoopbackName, parseHost } from "../../../src/lib/hosts.ts";
import { operandWords, optionWords, quoteLine, quoteWord } from "../../../src/lib/shell_quote.ts";
import { orNull } from "../../../src/lib/system_errors.ts";
import { readSigner, signCertificate } from "../../../src/net/tls/ca_files.ts";
import { ClientFiles } from "../../../src/net/tls/client_files.ts";
import { certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";
import type { TlsPaths } from "../../../src/net/tls/credentials.ts";
import { completePaths, onlyCa, readMaterial } from "../../../src/net/tls/files.ts";
import { normalSerial } from "../../../src/net/tls/serial_number.ts";
import { signedInUser } from "../../client/contexts.ts";
import { givenCredentials } from "../../../src/client/contexts.ts";

type ExportRequest = RequestOf<"context export">;

type Credentials = Pick<Connection, "user" | "password" | "cert" | "key">;

const daysDefault = 365;

export async function exportContext(request: ExportRequest, context: Context): Promise<void> {
  const { for: user } = request;
  if (user === undefined && (request.caKey ?? request.days) !== undefined)
    throw usageError("context export", "--ca-key and --days require --for");
  if (user !== undefined && request.withPassword)
    throw usageError("context export", "--for and --with-password are mutually exclusive");
  const given = tlsPathsOf(context);
  const tls = given && completePaths(given);
  const admin = adminOf(context);
  const { servers } = await admin.members().catch((error: unknown) => {
    throw withSystemdHint(error, context);
  });
  const { cluster } = await admin.status();
  const name = [user && asContextName(user), context.globals.context ?? cluster].filter(Boolean).join("@");
  const addresses = publicEndpoints(
    servers.map(({ service }) => service),
    context,
  );
  const connection = {
    name: isContextName(name) ? name : "proa",
    endpoints: addresses.map((address) => (tls === null ? address : `https://${address}`)),
    space: context.globals.space ?? undefined,
    ca: tls === null ? undefined : readMaterial(onlyCa(tls)).ca,
    ...(await (user === undefined
      ? ownCredentials(request, tls, context)
      : credentialsFor({ ...request, user }, tls, context))),
  };
  await write(connection, request, context);
  if (user !== undefined && connection.cert !== undefined) await addToList(connection.cert, context);
}

/** The certificate is valid without being listed, so a failure does not fail the export. */
async function addToList(certificate: string, context: Context): Promise<void> {
  try {
    await adminOf(context).addCertificate({ certificate });
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    const serial = normalSerial(parseCertificate(certificate, "the certificate").serialNumber);
    warn(`proa cert ls may not list the certificate ${serial}, so keep the file to revoke it: ${error.message}`);
  }
}

/** The data directory of deploy/systemd/proa.service, which is also the home directory of the user proa. */
const systemdHome = "/var/lib/proa";

function withSystemdHint(error: unknown, { globals, env }: Context): unknown {
  const isOtherUser = globals.endpoints === null && env["HOME"] !== systemdHome && existsSync(systemdHome);
  if (!isOtherUser || !(error instanceof ProaError)) return error;
  const hint =
    "the node's context belongs to the user proa: (umask 077; sudo -Hu proa proa context export > proa.json)";
  return error.with({ hint, reason: undefined });
}

/**
 * The advertised addresses of the members, after any reverse proxy that this command uses. Members that advertise
 * loopback are usually behind a port mapping, so the command's own endpoints come first in that case too.
 */
function publicEndpoints(advertised: readonly string[], context: Context): readonly string[] {
  const isLoopback = (address: string): boolean => isLoopbackName(parseHost(address.split("/")[0] ?? "")?.name ?? "");
  const isLocalCluster = advertised.every(isLoopback);
  const own = endpointsOf(context).filter((each) => !isLoopback(each) && (isLocalCluster || each.includes("/")));
  if (isLocalCluster && own.length === 0)
    context.output.note("proa: warning: the members advertise loopback addresses, which other hosts cannot reach");
  return [...new Set([...own, ...advertised])];
}

/** An access token is never exported, because it expires within a day. The file names its user instead. */
async function ownCredentials(
  { withPassword }: ExportRequest,
  tls: TlsPaths | null,
  context: Context,
): Promise<Credentials> {
  const { user: named, password } = givenCredentials(signedInUser(context), {});
  if (withPassword && named === undefined)
    throw usageError("context export", "--with-password requires a user with a password");
  const hasToken = named === undefined && context.authentication.authorization !== null;
  const user = hasToken ? ((await adminOf(context).auth()).user ?? undefined) : named;
  return {
    ...(tls && (await certificateFor(user, tls, context))),
    user,
    password: withPassword ? password : undefined,
  };
}

/** On a host, the certificate is that of root, so the file of another user never gets it. */
async function certificateFor(user: string | undefined, tls: TlsPaths, context: Context): Promise<Credentials> {
  const { cert, key } = readMaterial(tls);
  const owner = cert && certificateDetails(parseCertificate(cert, "the client certificate")).name;
  if (user === undefined || owner === undefined || owner === user) return { cert, key };
  const security = new ClientFiles(onlyCa(tls));
  const endpoints = endpointsOf(context);
  const deadline = performance.now() + timeoutMsDefault;
  const client = new HttpClient({ ...context.authentication, endpoints, deadline, security });
  const probes = (await client.resolve()).map((endpoint) =>
    client.tryCall(endpoint, "GET /v1/auth", {}, nodeTimeoutMsMax),
  );
  if ((await Promise.all(probes)).some((response) => response !== null)) return {};
  const reason = `the nodes require a client certificate, and this command has only that of ${owner}`;
  throw new ProaError("USAGE", `Cannot export a context for ${user}: ${reason}`, {
    hint: `use ${quoteLine(optionWords("for", user))} instead of signing in as ${user}; that flag issues a separate certificate`,
  });
}

/** A new certificate if the CA's key is available. Otherwise only the name, and commands ask for the password. */
async function credentialsFor(
  { user, caKey, days }: ExportRequest & { readonly user: string },
  tls: TlsPaths | null,
  context: Context,
): Promise<Credentials> {
  const ca = tls?.ca ?? null;
  const canSign = ca !== null && (caKey !== undefined || existsSync(join(dirname(ca), "ca.key")));
  const admin = adminOf(context);
  // Without authentication, a certificate only has to be signed by the CA.
  if (!canSign || (await admin.auth()).enabled) {
    const { password } = await admin
      .user(user)
      .catch((error: unknown) => {
        if (!(error instanceof ProaError) || error.code !== "NOT_FOUND") throw error;
        throw error.with({
          hint: ["add the user first: ", proa`user add ${operandWords([user], canSign ? ["--no-password"] : [])}`],
        });
      })
      .catch(failWithoutPassword(user));
    if (!canSign && password && (caKey ?? days) === undefined) return { user };
  }
  if (!canSign) {
    const reason = ca === null ? "this connection has no CA file" : `there is no ca.key next to ${ca}`;
    const withPassword = ["omit --ca-key and --days, and set a password: ", proa`user passwd ${operandWords([user])}`];
    throw new ProaError("USAGE", `Cannot issue a certificate for ${user}: ${reason}`, {
      hint: ca === null ? withPassword : ["specify the CA's key with --ca-key, or ", ...withPassword],
    });
  }
  const signer = readSigner(dirname(ca), { ca, key: caKey ?? null });
  const { cert, key } = await signCertificate(signer, {
    kind: "client",
    subject: { commonName: user },
    days: days ?? daysDefault,
  });
  return { cert, key };
}

async function write(connection: Connection, request: ExportRequest, { output, deadline }: Context): Promise<void> {
  const { name, endpoints } = connection;
  const { file = stdoutIsTerminal() ? `${name.replaceAll(":", "-")}.json` : "-" } = request;
  const text = connectionText(connection);
  const summary = connectionSummary(connection);
  const stream = namesStdout(file) ? null : await OutputStream.open(file, deadline, { isText: true });
  if (stream !== null || namesStdout(file)) {
    if (!restrict(stream?.descriptor ?? 1) && (connection.key ?? connection.password) !== undefined)
      rejectExposure(output);
    if (stream === null) out(text);
    else stream.append(Buffer.from(text));
    return output.note(`exported ${name}: ${summary}`);
  }
  if (!request.replace && existsSync(file))
    throw new ProaError("ALREADY_EXISTS", `The file ${file} already exists`, { hint: "--replace overwrites it" });
  replaceFile(file, text, { isSecret: true });
  const next = `copy it to the other machine, and run there: proa context import ${quoteWord(file)}`;
  output.confirmation({ name, file, endpoints }, `wrote ${file}: ${summary}\n${next}`);
}

/** Windows does not show who may read the file. */
function rejectExposure(output: Context["output"]): void {
  if (process.platform === "win32")
    return output.note(
      "proa: warning: other users may be able to read the output file; name the file as an argument to make it private",
    );
  throw new ProaError("USAGE", "Cannot export credentials: other users can read the output file", {
    hint: "restrict the file with chmod 600, and repeat the command",
  });
}

/** A shell usually creates the target of a redirection readable for all users. Returns false if it stays so. */
function restrict(descriptor: number): boolean {
  const status = fstatSync(descriptor);
  if (process.platform === "win32") return !status.isFile(); // the file keeps the ACL of its directory
  // Under sudo, the file belongs to another user.
  return !status.isFile() || (status.mode & 0o077) === 0 || orNull(() => fchmodSync(descriptor, 0o600)) !== null;
}

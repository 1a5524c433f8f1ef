/** `proa cert show`: describes certificates in files or presented by running nodes. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { tlsPathsOf } from "../../client/security.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";
import { readClientEndpoint } from "../../../src/client/endpoints.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { hasCode } from "../../../src/lib/system_errors.ts";
import { checkMaterial } from "../../../src/net/tls/checks.ts";
import { certificateOf } from "../../../src/net/tls/explain.ts";
import { completePaths, readMaterial } from "../../../src/net/tls/files.ts";
import { factsOf, parseCertificate, type CertificateFacts } from "../../../src/net/tls/inspect.ts";
import { instantText } from "../../../src/net/tls/instant.ts";
import { readPemFile, tlsError } from "../../../src/net/tls/pem.ts";

interface ShowOptions {
  readonly dir: string;
  readonly ca: string | undefined;
  readonly key: string | undefined;
}

interface Shown {
  /** The file or endpoint that it is from. */
  readonly source: string;
  readonly facts: CertificateFacts;
  /** Why the certificate is invalid; null if it is valid. */
  readonly problem: string | null;
}

export async function showCertificates(
  named: readonly string[],
  options: ShowOptions,
  context: Context,
): Promise<void> {
  const sources = named.length > 0 ? named : certificatesIn(options.dir);
  const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault; // for each endpoint
  const shown: Shown[] = [];
  for (const source of sources) {
    const endpoint = endpointOf(source);
    if (endpoint === null) shown.push(...ofFile(source, options));
    else shown.push(await ofEndpoint(endpoint, options.ca ?? tlsPathsOf(context)?.ca ?? null, timeoutMs));
  }
  context.output.result(shown.map(jsonOf), () => shown.map(textOf).join("\n"));
  const [problem] = shown.flatMap((one) => one.problem ?? []);
  if (problem !== undefined)
    throw tlsError(problem, { hint: "issue a new certificate with proa cert node or proa cert client" });
}

function certificatesIn(directory: string): readonly string[] {
  try {
    const names = readdirSync(directory).filter((name) => /\.(crt|pem|cer)$/.test(name) && !/-key\.pem$/.test(name));
    if (names.length > 0) return names.sort().map((name) => join(directory, name));
  } catch (error) {
    if (!hasCode(error, "ENOENT")) throw error;
  }
  throw new ProaError("NOT_FOUND", `Cannot show certificates: there are none in ${directory}`, {
    hint: "specify a file or an endpoint, or create a CA with proa cert ca",
  });
}

/** The `host:port` that `source` names, without the path prefix of a proxy; null for a file. */
function endpointOf(source: string): string | null {
  const reading = readClientEndpoint(source);
  return reading.ok && !existsSync(source) ? reading.endpoint.replace(/\/.*/, "") : null;
}

async function ofEndpoint(endpoint: string, ca: string | null, timeoutMs: number): Promise<Shown> {
  const { certificate, problem } = await certificateOf(endpoint, ca, timeoutMs);
  return { source: endpoint, facts: factsOf(certificate), problem };
}

function ofFile(path: string, options: ShowOptions): readonly Shown[] {
  const named = { ca: options.ca ?? null, key: options.key ?? null };
  const { certificates } = readPemFile(path);
  return certificates.map((pem, at) => {
    const facts = factsOf(parseCertificate(pem, path));
    return { source: path, facts, problem: at > 0 ? null : problemOf(path, facts, named) };
  });
}

/** Checks the certificate of a node or client against its key and its CA, if those files exist. */
function problemOf(
  path: string,
  { isAuthority }: CertificateFacts,
  named: { readonly ca: string | null; readonly key: string | null },
): string | null {
  try {
    const found = completePaths({ ...named, cert: path });
    const hasKey = found.key !== null || readPemFile(path).keys.length > 0;
    const paths = isAuthority ? { ca: path, cert: null, key: null } : { ...found, cert: hasKey ? path : null };
    checkMaterial(readMaterial(paths), paths, []);
    if (!hasKey && !isAuthority)
      checkMaterial({ ca: readPemFile(path).certificates.join("") }, { ...paths, ca: path }, []);
    return null;
  } catch (error) {
    if (error instanceof ProaError) return error.message;
    throw error;
  }
}

function jsonOf({ source, facts, problem }: Shown): Readonly<Record<string, unknown>> {
  const { name, subject, issuer, isAuthority, alternativeNames, from, until, serialNumber, fingerprint, usages } =
    facts;
  return {
    source,
    name,
    subject,
    issuer,
    authority: isAuthority,
    names: alternativeNames,
    usages,
    from: from.toISOString(),
    until: until.toISOString(),
    expires_in_s: Math.floor((until.getTime() - Date.now()) / 1000),
    serial: serialNumber,
    sha256: fingerprint,
    problem,
  };
}

function textOf({ source, facts, problem }: Shown): string {
  const { name, issuer, isAuthority, alternativeNames, until, usages, fingerprint } = facts;
  const use = isAuthority
    ? "a certificate authority (CA)"
    : usages === null
      ? "anything"
      : usages.includes("server")
        ? "a node"
        : "a client";
  const rows = [
    ["of", name],
    ["for", use],
    ["hosts", alternativeNames.map((host) => host.replace(/^(?:DNS|IP):/, "")).join(", ")],
    ["signed by", issuer],
    ["expires", instantText(until)],
    ["sha256", fingerprint],
    ["problem", problem ?? ""],
  ];
  return [
    source,
    ...rows.flatMap(([title = "", value = ""]) => (value === "" ? [] : [`  ${title.padEnd(10)} ${value}`])),
    "",
  ].join("\n");
}

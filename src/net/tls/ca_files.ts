/**
 * Stores a CA and its certificates in one directory: `ca.crt`, `ca.key`, and a certificate and key named after each
 * node and client. The key and the CA can therefore be found next to a certificate.
 */
import { quoteWord } from "../../lib/shell_quote.ts";
import type { X509Certificate } from "node:crypto";
import { existsSync, lchownSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ProaError } from "../../lib/errors.ts";
import { errorCode } from "../../lib/system_errors.ts";
import { certificateDetails, parseCertificate, parseKey } from "./inspect.ts";
import { issueCertificate, type KeyPair, createCa, type Subject } from "./issue.ts";
import { readPemFile, splitPem, tlsError } from "./pem.ts";

const dayMs = 86_400_000;
/** Certificates are backdated by this much, to allow for clock skew. */
const skewMs = 3_600_000;

/** The files that were written. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
  readonly until: Date;
}

export interface CaOptions {
  readonly directory: string;
  readonly name: string;
  readonly days: number;
  /** Replaces an existing CA, whose certificate stays trusted. */
  readonly isRenewal: boolean;
}

/** Creates a CA. Throws LOCAL_RESOURCE if a CA already exists. */
export async function writeCa({ directory, name, days, isRenewal }: CaOptions): Promise<CertificateFiles> {
  const paths = caPaths(directory);
  const exists = existsSync(paths.cert) || existsSync(paths.key);
  if (exists && !isRenewal) {
    throw new ProaError("LOCAL_RESOURCE", `Cannot create a CA: ${directory} already has one`, {
      hint: "issue certificates with proa cert node or proa cert client, or rotate the CA with --renew",
    });
  }
  const until = new Date(Date.now() + days * dayMs);
  const created = await createCa(name, { from: new Date(Date.now() - skewMs), until });
  const trusted = existsSync(paths.cert) ? readPemFile(paths.cert).certificates.filter(isUnexpired) : [];
  writeKeyPair(directory, paths, { key: created.key, cert: [created.cert, ...trusted].join("") });
  return { ...paths, until };
}

function isUnexpired(pem: string): boolean {
  return certificateDetails(parseCertificate(pem, "ca.crt")).until.getTime() > Date.now();
}

export interface Signer {
  readonly pair: KeyPair;
  /** The CA certificates that nodes and clients must trust. */
  readonly trusted: string;
  readonly until: Date;
  /** Whether this is an intermediate CA, whose certificate belongs in the chains that it signs. */
  readonly isIntermediate: boolean;
}

/** Reads the signing CA. Throws TLS_FAILED if its files are missing or do not match. */
export function readSigner(
  directory: string,
  overrides: { readonly ca: string | null; readonly key: string | null },
): Signer {
  const defaults = caPaths(directory);
  const paths = { cert: overrides.ca ?? defaults.cert, key: overrides.key ?? defaults.key };
  for (const path of [paths.cert, paths.key]) {
    if (existsSync(path)) continue;
    throw tlsError(`Cannot sign: there is no ${path}`, {
      hint: `specify your CA with --ca FILE --ca-key FILE, or create one: proa cert ca --dir ${quoteWord(directory)}`,
    });
  }
  const { certificates } = readPemFile(paths.cert);
  const keyFile = readPemFile(paths.key);
  const key = parseKey(keyFile);
  const signingCert = certificates.find((pem) => parseCertificate(pem, paths.cert).checkPrivateKey(key));
  if (signingCert === undefined) {
    throw tlsError(`Cannot sign: the key in ${paths.key} matches no certificate in ${paths.cert}`, {
      hint: "specify the CA's key with --ca-key",
    });
  }
  const certificate = parseCertificate(signingCert, paths.cert);
  const { until, name } = certificateDetails(certificate);
  if (!isCaCertificate(certificate)) {
    throw tlsError(`Cannot sign: the certificate of ${name} in ${paths.cert} is not a CA certificate`, {
      hint: "create a CA with proa cert ca",
    });
  }
  const pem = key.export({ type: "pkcs8", format: "pem" });
  const isIntermediate = certificate.subject !== certificate.issuer;
  return { pair: { cert: signingCert, key: pem }, trusted: certificates.join(""), until, isIntermediate };
}

function isCaCertificate(certificate: X509Certificate): boolean {
  return certificateDetails(certificate).isCa;
}

export interface IssueOptions {
  readonly directory: string;
  readonly kind: "node" | "client";
  /** The file name without its extension. */
  readonly file: string;
  readonly subject: Subject;
  readonly days: number;
}

/** Signs a certificate and writes it with its key. Existing files are replaced, and nodes reload them automatically. */
export async function writeCertificate(signer: Signer, options: IssueOptions): Promise<CertificateFiles> {
  const { directory, file } = options;
  const { cert, key, until } = await signCertificate(signer, options);
  const paths = { cert: join(directory, `${file}.crt`), key: join(directory, `${file}.key`) };
  writeKeyPair(directory, paths, { key, cert });
  const caPath = join(directory, "ca.crt");
  if (!existsSync(caPath)) replaceFile(caPath, splitPem(signer.trusted).join(""), 0o644);
  return { ...paths, until };
}

/** Creates a key and signs a certificate for it, which does not outlive the CA. Writes nothing. */
export async function signCertificate(
  signer: Signer,
  { kind, subject, days }: Pick<IssueOptions, "kind" | "subject" | "days">,
): Promise<KeyPair & { readonly until: Date }> {
  const until = new Date(Math.min(Date.now() + days * dayMs, signer.until.getTime()));
  const validity = { from: new Date(Date.now() - skewMs), until };
  const { cert, key } = await issueCertificate(signer.pair, { kind, subject, validity });
  return { key, cert: signer.isIntermediate ? cert + signer.pair.cert : cert, until };
}

function caPaths(directory: string): { readonly cert: string; readonly key: string } {
  return { cert: join(directory, "ca.crt"), key: join(directory, "ca.key") };
}

function writeKeyPair(
  directory: string,
  paths: { readonly cert: string; readonly key: string },
  content: KeyPair,
): void {
  try {
    mkdirSync(directory, { recursive: true });
    replaceFile(paths.key, content.key, 0o600);
    replaceFile(paths.cert, content.cert, 0o644);
  } catch (error) {
    const code = errorCode(error);
    if (code === null) throw error;
    throw new ProaError("LOCAL_RESOURCE", `Cannot write certificates to ${directory}: ${code}`, {
      hint: "specify another directory with --dir",
      cause: error,
    });
  }
}

/** Replaces a file atomically. The new file never has wider permissions than `mode`. */
function replaceFile(path: string, text: string, mode: number): void {
  const temporary = `${path}.${process.pid}.tmp`;
  rmSync(temporary, { force: true });
  writeFileSync(temporary, text, { mode, flag: "wx" });
  // When root renews a certificate, the service user that owned the file, or owns the directory, must still read it.
  const { uid, gid } = statSync(existsSync(path) ? path : dirname(path));
  if (process.getuid?.() === 0 && uid !== 0) lchownSync(temporary, uid, gid);
  renameSync(temporary, path);
}

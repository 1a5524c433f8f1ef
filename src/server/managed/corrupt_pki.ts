/**
 * Judges the certificates and keys that a node creates, for the start, the scrub and the repair. Replaces the corrupt files
 * in `pki`: every one can be derived from the CA, which the log holds.
 */
import { sign, verify, type X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { assert } from "../../lib/assert.ts";
import { ProaError } from "../../lib/errors.ts";
import { hasSigned } from "../../net/tls/checks.ts";
import { parseCertificates, parseKey } from "../../net/tls/inspect.ts";
import type { Authority } from "../../service/join/join_records.ts";
import type { FileCheck } from "../../storage/mod.ts";
import { type MemberFile, type PkiDirectory, type PkiFile, pkiFiles } from "./pki_directory.ts";

/**
 * Empty unless the node is managed. A certificate and its key are replaced in two steps, so a pair that is incomplete or
 * does not match is no corruption: the next renewal issues it again. Throws if a file cannot be read.
 */
export function corruptPkiFiles(pki: PkiDirectory): readonly PkiFile[] {
  if (!pki.has("member.json")) return [];
  const isCa = pki.has("ca.crt") && holds(pki, "ca.crt", areSelfSigned);
  const checks: Partial<Record<FileCheck, (text: string) => boolean>> = {
    member: () => pki.readMember() !== null,
    "CA key": (text) => isConsistentKey(text) && (!isCa || pki.authority() !== null),
    chain: isChain,
    certificate: (text) => isChain(text) && (!isCa || isNotForged(pki, text)),
    key: isConsistentKey,
  };
  const isIntact = (file: PkiFile, check: FileCheck): boolean => {
    if (check === "CA certificates") return isCa; // the only file that may not be missing
    const passes = checks[check];
    assert(passes !== undefined, `${file} has no check`);
    return holds(pki, file, passes);
  };
  return pkiFiles
    .filter(({ file, check, source }) => source === "CA" && !isIntact(file, check))
    .map(({ file }) => file);
}

/** Whether no file is corrupt, and the node has the CA's key and needs no renewal to connect. */
export function isCompletePki(pki: PkiDirectory): boolean {
  return (
    isTrue(() => corruptPkiFiles(pki).length === 0 && pki.authority() !== null) &&
    (["node", "root"] as const).every((name) => isSignedPair(pki.pathsOf(name)))
  );
}

/** Whether the certificate belongs to the key, and a CA in `ca` has signed it. False if a file cannot be read. */
export function isSignedPair({ ca, cert, key }: Readonly<Record<"ca" | "cert" | "key", string>>): boolean {
  const read = (path: string): string => readFileSync(path, "utf8");
  return isTrue(() => {
    const [leaf] = certificatesIn(read(cert));
    if (leaf?.checkPrivateKey(parseKey(read(key), key)) !== true) return false;
    return certificatesIn(read(ca)).some((authority) => hasSigned(authority, leaf));
  });
}

/** Whether the text holds certificates, and all of them are well-formed. */
export function isChain(text: string): boolean {
  return isTrue(() => certificatesIn(text).length > 0);
}

/** Whether the text holds a well-formed private key. */
export function isPrivateKey(text: string): boolean {
  return isTrue(() => parseKey(text, "pki").type === "private");
}

/** The error for the result of {@link corruptPkiFiles}, which must not be empty. */
export function corruptPkiError(pki: PkiDirectory, [first = "member.json"]: readonly PkiFile[]): ProaError {
  const code = first === "member.json" ? "DATA_CORRUPT" : "TLS_FAILED";
  return new ProaError(code, `Cannot use ${pki.path(first)}: ${pki.has(first) ? "corrupt" : "missing"}`, {
    hint: "a start replaces it if the node's data holds the CA. Otherwise, join again with an empty data directory",
    reason: "corrupt_file",
    subject: "pki",
  });
}

export function isCorruptPki(error: unknown): boolean {
  return error instanceof ProaError && error.reason === "corrupt_file" && error.subject === "pki";
}

/**
 * Whether `authority` is at least as new as the node's certificates. The files can be ahead of the commit note, and a node
 * must not trust a CA again that a rotation has ended.
 */
export function isCurrentAuthority(pki: PkiDirectory, { cert, previous }: Authority): boolean {
  const cas = certificatesIn(cert + (previous?.cert ?? ""));
  const isSigned = (text: string): boolean => cas.some((ca) => certificatesIn(text).some((one) => hasSigned(ca, one)));
  const corrupt = corruptPkiFiles(pki);
  const intact = (["node.crt", "root.crt"] as const).filter((name) => pki.has(name) && !corrupt.includes(name));
  return intact.length === 0 || intact.some((name) => holds(pki, name, isSigned));
}

/** Requires the lock of the data directory. The node issues its certificates afterwards. A crash leaves `ca.crt` missing. */
export function replaceCorruptPki(pki: PkiDirectory, authority: Authority, member: MemberFile): void {
  const corrupt = corruptPkiFiles(pki);
  for (const name of corrupt) if (name !== "member.json") pki.ports.files.remove(pki.path(name));
  if (corrupt.includes("ca.crt")) {
    pki.ports.files.remove(pki.path("ca.key"));
    pki.write("ca.key", authority.key);
    pki.trustOnly([authority.cert, ...(authority.previous === undefined ? [] : [authority.previous.cert])]);
  }
  pki.adopt(authority);
  if (corrupt.includes("member.json")) pki.writeMember(member);
}

/** True for a missing file. Throws if the file cannot be read. */
function holds(pki: PkiDirectory, name: PkiFile, check: (text: string) => boolean): boolean {
  const text = pki.read(name);
  return text === null || isTrue(() => check(text));
}

/** False also if `check` cannot parse a file. The errors of OpenSSL differ between runtimes. */
function isTrue(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    return false;
  }
}

function certificatesIn(text: string): readonly X509Certificate[] {
  return parseCertificates(text, "pki");
}

function areSelfSigned(text: string): boolean {
  const cas = certificatesIn(text);
  return cas.length > 0 && cas.every((ca) => hasSigned(ca, ca));
}

/** A certificate of a CA that has ended names an issuer that is not trusted, and the next renewal replaces it. */
function isNotForged(pki: PkiDirectory, text: string): boolean {
  const [leaf] = certificatesIn(text);
  const issuers = certificatesIn(pki.read("ca.crt") ?? "").filter((ca) => leaf?.checkIssued(ca));
  return leaf !== undefined && (issuers.length === 0 || issuers.some((ca) => hasSigned(ca, leaf)));
}

/** A key file holds the public key too, and a comparison with a certificate reads only that. */
function isConsistentKey(text: string): boolean {
  const key = parseKey(text, "pki");
  const data = Buffer.from("proa");
  return verify("sha256", data, key, sign("sha256", data, key));
}

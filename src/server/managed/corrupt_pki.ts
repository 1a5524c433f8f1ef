/** Finds the corrupt files in `pki`, and replaces them. Every one can be derived from the CA, which the log holds. */
import { sign, verify, type X509Certificate } from "node:crypto";
import { ProaError } from "../../lib/errors.ts";
import { hasSigned } from "../../net/tls/checks.ts";
import { parseCertificate, parseKey } from "../../net/tls/inspect.ts";
import { splitPem } from "../../net/tls/pem.ts";
import type { Authority } from "../../service/join/join_records.ts";
import type { MemberFile, PkiDirectory, PkiFile } from "./pki_directory.ts";

/**
 * Empty unless the node is managed. A certificate and its key are replaced in two steps, so a pair that is incomplete or
 * does not match is no corruption: the next renewal issues it again. Throws if a file cannot be read.
 */
export function corruptPkiFiles(pki: PkiDirectory): readonly PkiFile[] {
  if (!pki.has("member.json")) return [];
  const isKey = (name: PkiFile): boolean => holds(pki, name, isConsistentKey);
  const isChain = (name: PkiFile): boolean => holds(pki, name, (text) => certificatesIn(text).length > 0);
  const isCa = pki.has("ca.crt") && holds(pki, "ca.crt", areSelfSigned);
  const isSigned = (name: PkiFile): boolean => isChain(name) && (!isCa || holds(pki, name, isNotForged(pki)));
  const verdicts: readonly (readonly [PkiFile, boolean])[] = [
    ["member.json", holds(pki, "member.json", () => pki.readMember() !== null)],
    ["ca.crt", isCa],
    ["ca.key", isKey("ca.key") && (!isCa || holds(pki, "ca.key", () => pki.authority() !== null))],
    ["cross.crt", isChain("cross.crt")],
    ["node.crt", isSigned("node.crt")],
    ["node.key", isKey("node.key")],
    ["root.crt", isSigned("root.crt")],
    ["root.key", isKey("root.key")],
  ];
  return verdicts.flatMap(([name, isIntact]) => (isIntact ? [] : name));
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

/** True for a missing file. False also if `check` cannot parse the file: the errors of OpenSSL differ between runtimes. */
function holds(pki: PkiDirectory, name: PkiFile, check: (text: string) => boolean): boolean {
  const text = pki.read(name);
  try {
    return text === null || check(text);
  } catch {
    return false;
  }
}

function certificatesIn(text: string): readonly X509Certificate[] {
  return splitPem(text).map((pem) => parseCertificate(pem, "pki"));
}

function areSelfSigned(text: string): boolean {
  const cas = certificatesIn(text);
  return cas.length > 0 && cas.every((ca) => hasSigned(ca, ca));
}

/** A certificate of a CA that has ended names an issuer that is not trusted, and the next renewal replaces it. */
function isNotForged(pki: PkiDirectory): (text: string) => boolean {
  return (text) => {
    const [leaf] = certificatesIn(text);
    const issuers = certificatesIn(pki.read("ca.crt") ?? "").filter((ca) => leaf?.checkIssued(ca));
    return leaf !== undefined && (issuers.length === 0 || issuers.some((ca) => hasSigned(ca, leaf)));
  };
}

/** A key file holds the public key too, and a comparison with a certificate reads only that. */
function isConsistentKey(text: string): boolean {
  const [key, data] = [parseKey(text, "pki"), Buffer.from("proa")];
  return verify("sha256", data, key, sign("sha256", data, key));
}

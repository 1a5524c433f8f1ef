/** What certificates say: whose they are, for what, since when and until when. Answers in plain values, for checks, errors and `proa cert show`. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { quoteWord } from "../../lib/shell_quote.ts";
import { type PemFile, tlsError } from "./pem.ts";

export interface CertificateFacts {
  /** The common name, else the first alternative name, else the whole subject. */
  readonly name: string;
  readonly subject: string;
  readonly issuer: string;
  readonly isAuthority: boolean;
  readonly alternativeNames: readonly string[];
  readonly from: Date;
  readonly until: Date;
  readonly serialNumber: string;
  /** SHA-256, in hexadecimal digits. */
  readonly fingerprint: string;
  /** What it may be used for; null where it does not restrict that. */
  readonly usages: readonly Usage[] | null;
}

export type Usage = "server" | "client";

/** The first certificate of `pem`, or one in DER. Throws TLS_FAILED, which names `path`, for bytes that are none. */
export function parseCertificate(pem: string | Uint8Array, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (error) {
    const hint = "copy the file again: part of it is missing or changed";
    throw tlsError(`Cannot use ${path}: its certificate is damaged`, { hint, cause: error });
  }
}

export function factsOf(certificate: X509Certificate): CertificateFacts {
  const { subject, issuer, subjectAltName, serialNumber, fingerprint256, ca } = certificate;
  const alternativeNames = alternativeNamesOf(subjectAltName ?? "");
  return {
    name: nameIn(subject) ?? alternativeNames[0]?.replace(/^[^:]*:/, "") ?? subject,
    subject: oneLine(subject),
    issuer: nameIn(issuer) ?? oneLine(issuer),
    isAuthority: ca,
    alternativeNames,
    from: new Date(certificate.validFrom),
    until: new Date(certificate.validTo),
    serialNumber,
    fingerprint: fingerprint256.replaceAll(":", "").toLowerCase(),
    usages: usagesIn(certificate.raw),
  };
}

/** Names are a line for each part, such as `CN=ada`. */
function nameIn(name: string): string | null {
  return /^CN=(.+)$/m.exec(name)?.[1] ?? null;
}

function oneLine(name: string): string {
  return name.split("\n").join(", ");
}

/** The names in a text such as `DNS:localhost, IP Address:127.0.0.1`, where one with a comma in it stands in quotes. */
export function alternativeNamesOf(text: string): readonly string[] {
  return [...text.matchAll(/([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/g)].map(([, kind = "", value = ""]) => {
    const name = value.startsWith('"') ? String(JSON.parse(value)) : value;
    return kind === "IP Address" ? `IP:${shortAddress(name)}` : `${kind}:${name}`;
  });
}

/** `::1` for `0:0:0:0:0:0:0:1`. */
function shortAddress(address: string): string {
  return address.includes(":") ? new URL(`http://[${address}]`).hostname.slice(1, -1) : address;
}

const oidBytes = {
  extendedKeyUsage: Buffer.from("0603551d25", "hex"),
  server: Buffer.from("06082b06010505070301", "hex"),
  client: Buffer.from("06082b06010505070302", "hex"),
  any: Buffer.from("0604551d2500", "hex"),
};

/** Read from the bytes themselves: neither runtime shows this extension in the same way. */
export function usagesIn(der: Uint8Array): readonly Usage[] | null {
  const bytes = Buffer.from(der);
  const start = bytes.indexOf(oidBytes.extendedKeyUsage);
  if (start === -1) return null;
  const at = bytes.indexOf(0x30, start + oidBytes.extendedKeyUsage.length); // the list, after what marks it as critical
  const list = bytes.subarray(at, at + 2 + (bytes[at + 1] ?? 0));
  if (list.includes(oidBytes.any)) return null;
  return (["server", "client"] as const).filter((usage) => list.includes(oidBytes[usage]));
}

/** The private key in `file`. Throws TLS_FAILED where it has none that can be used. */
export function parseKey({ path, keys: [pem] }: PemFile): KeyObject {
  if (pem === undefined)
    throw tlsError(`Cannot use ${path}: it holds no private key`, { hint: "name the key with --key" });
  if (pem.includes("ENCRYPTED")) {
    const file = quoteWord(path);
    throw tlsError(`Cannot use the key in ${path}: it is encrypted with a password`, {
      hint: `write it without one, for this user alone: (umask 077; openssl pkey -in ${file} -out plain.key)`,
    });
  }
  try {
    return createPrivateKey(pem);
  } catch (error) {
    const hint = "copy the file again: part of it is missing or changed";
    throw tlsError(`Cannot use the key in ${path}: it is damaged`, { hint, cause: error });
  }
}

/** The cryptography of a cluster's own CA. It decides nothing about trust, so the simulator replaces it and runs the policy. */
import { fingerprintOf } from "../../auth/join_token.ts";
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { chainLeadsTo, hasSigned } from "../../net/tls/checks.ts";
import {
  type CertificateDetails,
  certificateDetails,
  idOfPublicKey,
  keyIdOf,
  parseCertificate,
  parseKey,
} from "../../net/tls/inspect.ts";
import type { CertificateRequest, KeyPair } from "../../net/tls/issue.ts";
import { isUsableKey, newPrivateKey, publicKeyOf, usableKeys } from "../../net/tls/keys.ts";
import { namesIn } from "../../net/tls/names.ts";
import { type Serial, serialOf } from "../../net/tls/serial_number.ts";

/** What the list of client certificates needs to know. */
export interface CertificateIdentity
  extends Serial, Pick<CertificateDetails, "name" | "from" | "until" | "isCa" | "alternativeNames"> {
  /** The common name of the issuer, or an empty string. */
  readonly issuer: string;
  readonly isServer: boolean;
}

/** Certificates and keys are PEM text. A corrupt text causes TLS_FAILED, which names `path` as its source. */
export interface Cryptography {
  readonly keyIdOf: typeof keyIdOf;
  readonly idOfPublicKey: typeof idOfPublicKey;
  readonly fingerprintOf: typeof fingerprintOf;
  readonly chainLeadsTo: typeof chainLeadsTo;
  readonly newPrivateKey: typeof newPrivateKey;
  readonly publicKeyOf: typeof publicKeyOf;
  readonly isUsableKey: typeof isUsableKey;
  /** The public key of the certificate that a client has presented. */
  publicKeyIn(certificate: Pick<ClientCertificate, "chain">): string;
  detailsOf(cert: string, path: string): Pick<CertificateDetails, "name" | "from" | "until" | "alternativeNames">;
  /** Null unless `cert` is a certificate. */
  identityOf(cert: string): CertificateIdentity | null;
  isKeyOf(key: string, cert: string, path: string): boolean;
  /** Whether `ca` has signed `cert` directly. */
  hasSigned(ca: string, cert: string): boolean;
  newAuthority(name: string): Promise<KeyPair>;
  /** A certificate for the name and key of the CA `cert`, signed by `ca`. */
  signAuthority(ca: KeyPair, cert: string): Promise<string>;
  signPublicKey(ca: KeyPair, publicKey: string, request: CertificateRequest): Promise<string>;
}

/** The library that issues certificates is large, so it loads on first use. */
const loadIssuer = () => import("../../net/tls/issue.ts");

export const x509Cryptography: Cryptography = {
  keyIdOf,
  idOfPublicKey,
  fingerprintOf,
  chainLeadsTo,
  newPrivateKey,
  publicKeyOf,
  isUsableKey,
  publicKeyIn: ({ chain: [leaf = ""] }) =>
    parseCertificate(Buffer.from(leaf, "base64"), "a connection").publicKey.export({ type: "spki", format: "pem" }),
  detailsOf: (cert, path) => certificateDetails(parseCertificate(cert, path)),
  identityOf,
  isKeyOf: (key, cert, path) =>
    parseCertificate(cert, path).checkPrivateKey(parseKey(key, path.replace(/crt$/, "key"))),
  hasSigned: (ca, cert) => hasSigned(parseCertificate(ca, "the CA"), parseCertificate(cert, "a certificate")),
  newAuthority: async (name) => (await loadIssuer()).newAuthority(name),
  signAuthority: async (ca, cert) => (await loadIssuer()).signAuthority(ca, cert),
  signPublicKey: async (ca, publicKey, request) => (await loadIssuer()).signPublicKey(ca, publicKey, request),
};

/** The `public_key` of a request for a certificate, in canonical PEM. Throws INVALID_REQUEST. */
export function requestedKey(cryptography: Cryptography, action: string, text: string): string {
  if (text.includes("PRIVATE KEY")) throw invalidRequest(action, "public_key is a private key", "generate a new key");
  let publicKey: string;
  try {
    publicKey = cryptography.publicKeyOf(text);
  } catch {
    throw invalidRequest(action, "public_key is not a public key in PEM format");
  }
  if (!cryptography.isUsableKey(publicKey)) throw invalidRequest(action, `public_key must be ${usableKeys}`);
  return publicKey;
}

function identityOf(cert: string): CertificateIdentity | null {
  try {
    const certificate = parseCertificate(cert, "the request");
    const { name, from, until, isCa, alternativeNames, serialNumber, usages } = certificateDetails(certificate);
    const issuer = namesIn(certificate.raw).issuer.firstCommonName ?? "";
    const isServer = usages?.includes("server") ?? true;
    return { name, from, until, isCa, alternativeNames, ...serialOf(serialNumber), issuer, isServer };
  } catch (error) {
    if (error instanceof ProaError) return null;
    throw error;
  }
}

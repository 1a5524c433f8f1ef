/** Issues certificates for CAs, nodes and clients. Loaded only by code that issues certificates. */
import "./reflect_polyfill.ts";
import type { Extension, JsonAttributeObject, Name, PublicKey } from "@peculiar/x509";
import { createPrivateKey, type KeyObject, randomBytes } from "node:crypto";
import { isIP } from "node:net";
import { BoundedMap } from "../../lib/collections/bounded_map.ts";
import { ProaError } from "../../lib/errors.ts";
import { datedSerial } from "./issue_time.ts";
import { curves, newPrivateKey, publicKeyOf } from "./keys.ts";
import { certificateHost } from "./names.ts";
import { dayMs } from "../../lib/time/duration.ts";

/** A certificate with its private key, both in PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface Validity {
  readonly from: Date;
  readonly until: Date;
}

/**
 * The library needs the polyfill while it loads. Bun may run the static imports of a module in any order, but it has run
 * all of them before a function of that module is called.
 */
const loadLibrary = () => import("./x509.ts");

/** Creates a self-signed CA. */
export async function createCa(name: string, validity: Validity): Promise<KeyPair> {
  const x509 = await loadLibrary();
  const key = newPrivateKey();
  const subject = new x509.Name([{ CN: [literal(x509, name)] }]);
  const publicKey = new x509.PublicKey(publicKeyOf(key));
  return {
    key,
    cert: await signAs(subject, key, { subject, publicKey, validity, extensions: await caExtensions(publicKey) }),
  };
}

/** Creates the CA of a cluster. */
export function newAuthority(name: string): Promise<KeyPair> {
  return createCa(name, authorityValidity());
}

/** A certificate for the name and key of the CA `cert`, signed by `ca`. Self-signed if that is the same CA. */
export async function signAuthority(ca: KeyPair, cert: string, validity = authorityValidity()): Promise<string> {
  const x509 = await loadLibrary();
  const { subjectName: subject, publicKey } = new x509.X509Certificate(cert);
  return sign(ca, { subject, publicKey, validity, extensions: await caExtensions(publicKey) });
}

/** Twenty years, and valid today even if the clock is ahead or was reset. */
function authorityValidity(): Validity {
  const now = Math.max(Date.now(), Date.UTC(2026, 0, 1));
  return { from: new Date(Date.UTC(1970, 0, 1)), until: new Date(now + 20 * 365 * dayMs) };
}

async function caExtensions(publicKey: PublicKey): Promise<Extension[]> {
  const x509 = await loadLibrary();
  return [
    new x509.BasicConstraintsExtension(true, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
}

/** The subject of a certificate. */
export interface Subject {
  readonly commonName: string;
  readonly organizations?: readonly string[];
  /** Host names and IP addresses. */
  readonly hosts?: readonly string[];
}

/** A node certificate is valid for servers and clients; a client certificate is valid for clients only. */
export interface CertificateRequest {
  readonly kind: "node" | "client";
  readonly subject: Subject;
  readonly validity: Validity;
  /** In hexadecimal. Default: a new number. */
  readonly serial?: string | undefined;
}

/** Generates a key pair and a certificate for it, signed by `ca`. */
export async function issueCertificate(ca: KeyPair, request: CertificateRequest): Promise<KeyPair> {
  const key = newPrivateKey();
  return { key, cert: await signPublicKey(ca, publicKeyOf(key), request) };
}

/** Issues a certificate for an existing public key. The key and the result are in PEM. */
export async function signPublicKey(
  ca: KeyPair,
  publicKeyPem: string,
  { kind, subject, validity, serial }: CertificateRequest,
): Promise<string> {
  const x509 = await loadLibrary();
  const publicKey = new x509.PublicKey(publicKeyPem);
  const { commonName, organizations = [], hosts = [] } = subject;
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
  const extensions: Extension[] = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(kind === "node" ? [serverAuth, clientAuth] : [clientAuth]),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
  if (hosts.length > 0) {
    const names = hosts.map(certificateHost).map((host) => ({
      type: isIP(host) === 0 ? ("dns" as const) : ("ip" as const),
      value: host,
    }));
    extensions.push(new x509.SubjectAlternativeNameExtension(names));
  }
  const name = [
    ...organizations.map((organization) => ({ O: [literal(x509, organization)] })),
    { CN: [literal(x509, commonName)] },
  ];
  return sign(ca, { subject: new x509.Name(name), publicKey, validity, extensions, serial });
}

/** The library would interpret `#`, quotes and backslashes in a plain string. It leaves a typed value as it is. */
function literal(x509: Awaited<ReturnType<typeof loadLibrary>>, text: string): JsonAttributeObject {
  if (/[\0\p{Cs}]/u.test(text))
    throw new ProaError("USAGE", `Cannot use the name ${JSON.stringify(text)} in a certificate: it is not valid text`);
  return x509.Name.isPrintableString(text) ? { printableString: text } : { utf8String: text };
}

interface UnsignedCertificate {
  readonly subject: Name;
  readonly publicKey: PublicKey;
  readonly validity: Validity;
  readonly extensions: Extension[];
  readonly serial?: string | undefined;
}

interface Issuer {
  readonly name: Name;
  readonly keyIdentifier: Extension;
}

/** By the certificate of the CA. The library takes milliseconds to parse one, and a node signs with two CAs at most. */
const issuers = new BoundedMap<string, Promise<Issuer>>(2);

async function sign(ca: KeyPair, unsigned: UnsignedCertificate): Promise<string> {
  const { name, keyIdentifier } = await issuers.getOrInsertComputed(ca.cert, issuerOf);
  return signAs(name, ca.key, { ...unsigned, extensions: [...unsigned.extensions, keyIdentifier] });
}

async function issuerOf(cert: string): Promise<Issuer> {
  const x509 = await loadLibrary();
  const issuer = new x509.X509Certificate(cert);
  // Verifiers match this against the CA's own key identifier, which other tools compute differently (RFC 5280 §4.2.1.2).
  const keyId = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const keyIdentifier =
    keyId === undefined
      ? await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey)
      : new x509.AuthorityKeyIdentifierExtension(keyId);
  return { name: issuer.subjectName, keyIdentifier };
}

/** A key from another tool may be RSA, ECDSA or Ed25519. */
async function signAs(
  issuer: Name,
  keyPem: string,
  { validity, serial, ...unsigned }: UnsignedCertificate,
): Promise<string> {
  const x509 = await loadLibrary();
  const key = createPrivateKey(keyPem);
  const signingAlgorithm = algorithmOf(key);
  const pkcs8 = new Uint8Array(key.export({ type: "pkcs8", format: "der" }));
  const certificate = await x509.X509CertificateGenerator.create({
    ...unsigned,
    serialNumber: serial ?? datedSerial(randomBytes, Date.now()),
    issuer,
    notBefore: validity.from,
    notAfter: validity.until,
    signingAlgorithm,
    signingKey: await crypto.subtle.importKey("pkcs8", pkcs8, signingAlgorithm, false, ["sign"]),
  });
  return `${certificate.toString("pem").trim()}\n`;
}

function algorithmOf({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject): Algorithm {
  if (asymmetricKeyType === "rsa") return { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" } as Algorithm;
  if (asymmetricKeyType === "ed25519") return { name: "Ed25519" };
  const curve = curves[asymmetricKeyDetails?.namedCurve ?? ""];
  if (curve !== undefined) return { name: "ECDSA", ...curve };
  throw new ProaError(
    "USAGE",
    `Cannot sign with this key: the key type ${String(asymmetricKeyType)} is not supported`,
    {
      hint: "a CA key must be RSA, P-256, P-384, P-521 or Ed25519",
    },
  );
}

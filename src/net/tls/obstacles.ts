/**
 * Names the reasons for which the executable's TLS library rejects a certificate that its CA has signed, because the
 * library reports most of them as UNSPECIFIED or INVALID_PURPOSE. These rules only explain: they decide no connection.
 */
import type { X509Certificate } from "node:crypto";
import { dnsNamesIn, extensionIn, fieldsOf, hexOf, type Usage, usagesInList } from "./certificate_fields.ts";
import { childrenOf, type DerValue } from "./der.ts";
import { certificateDetails, hasSignatureOf } from "./inspect.ts";
import { commonNamesOf } from "./names.ts";

export interface Obstacle {
  /** Completes "the certificate of NAME …". */
  readonly reason: string;
  readonly hint: string;
}

/** The first known reason why `leaf` does not work for `usage`. `issuers` are the CAs above it. */
export function findObstacle(
  leaf: X509Certificate,
  issuers: readonly X509Certificate[],
  usage: Usage,
): Obstacle | null {
  const inChain = issuers.flatMap((ca) => caUsageObstacle(ca, usage) ?? constraintObstacle(leaf, ca) ?? []);
  return (
    keyTypeObstacle(leaf) ??
    keyUsageObstacle(leaf) ??
    usageObstacle(leaf, usage) ??
    subjectObstacle(leaf) ??
    inChain[0] ??
    null
  );
}

/** For a refusal that {@link findObstacle} does not explain. `verdict` is the library's code or message. */
export function unknownObstacle(verdict: string): Obstacle {
  return {
    reason: `is refused: ${verdict}`,
    hint: "openssl verify -CAfile ca.crt may name the cause; otherwise issue a certificate with fewer extensions",
  };
}

/** With this error, the library ends a handshake before it reveals the certificate of the other end. */
export const keyUsageErrorCode = "ERR_SSL_KEY_USAGE_BIT_INCORRECT";

export const missingDigitalSignature: Obstacle = {
  reason: "lacks the key usage digitalSignature, which the TLS library requires",
  hint: "reissue the certificate with digitalSignature added to its keyUsage",
};

export function keyUsageObstacle({ raw }: X509Certificate): Obstacle | null {
  const bits = extensionIn(raw, "keyUsage");
  // The first byte of a bit string counts its unused bits, and digitalSignature is the first bit after it.
  return bits === undefined || (bits.content[1] ?? 0) >= 0x80 ? null : missingDigitalSignature;
}

function lacksUsage({ raw }: X509Certificate, usage: Usage): boolean {
  const list = extensionIn(raw, "extendedKeyUsage");
  return list !== undefined && !usagesInList(list).includes(usage);
}

function usageObstacle(leaf: X509Certificate, usage: Usage): Obstacle | null {
  if (!lacksUsage(leaf, usage)) return null;
  if (certificateDetails(leaf).usages !== null) {
    const reason = `${usage === "client" ? "is for a server, and " : "is "}not for a ${usage}`;
    return { reason, hint: `reissue the certificate with the extended key usage ${usage}Auth` };
  }
  return {
    reason: `lacks the extended key usage ${usage}Auth, and anyExtendedKeyUsage does not replace it`,
    hint: "reissue the certificate with serverAuth and clientAuth for a node, or with clientAuth for a client",
  };
}

function caUsageObstacle(ca: X509Certificate, usage: Usage): Obstacle | null {
  if (!lacksUsage(ca, usage)) return null;
  return {
    reason: `is not valid for a ${usage}, because its CA ${certificateDetails(ca).name} lacks the extended key usage ${usage}Auth`,
    hint: `issue the certificate with a CA that has ${usage}Auth, or no extended key usages`,
  };
}

/** The library looks for no CA if a certificate could be its own issuer. */
function subjectObstacle(leaf: X509Certificate): Obstacle | null {
  if (!leaf.checkIssued(leaf) || hasSignatureOf(leaf, leaf)) return null;
  return {
    reason: "has the same subject as its CA and lacks key identifiers, so the TLS library takes it for self-signed",
    hint: "reissue the certificate with another subject, or with subjectKeyIdentifier and authorityKeyIdentifier",
  };
}

/** A common name that could be matched against a host. The library is lenient, so `ada` and `system:node` count. */
const hostLike = /^(?:\*\.)?[\w:][\w:-]*(?:\.[\w:][\w:-]*)*\.?$/;
/** Next to a subjectAltName, only a common name like this counts. */
const domainLike = /^(?!.*(?:-\.|-$))\w[\w-]*(?:\.\w[\w-]*)+$/;
const tags = { permitted: 0xa0, excluded: 0xa1 };

/** Without a DNS name in a certificate, clients match a host against its common name, so the constraints cover that. */
function constraintObstacle(leaf: X509Certificate, ca: X509Certificate): Obstacle | null {
  const constraints = extensionIn(ca.raw, "nameConstraints");
  if (constraints === undefined) return null;
  const ofCa = `the name constraints of ${certificateDetails(ca).name}`;
  const names = extensionIn(leaf.raw, "alternativeNames");
  const hosts = dnsNamesIn(names);
  const outside = hosts.find((host) => !permits(constraints, host));
  if (outside !== undefined)
    return {
      reason: `names ${outside}, which ${ofCa} do not permit`,
      hint: "reissue the certificate without that name",
    };
  const commonNames = commonNamesOf(fieldsOf(leaf.raw).subject);
  if (hosts.length > 0 || !commonNames.some((name) => hostLike.test(name))) return null;
  const hint = "reissue the certificate with a subjectAltName that includes a DNS name which the CA permits";
  if (names === undefined) return { reason: `has no subjectAltName, which ${ofCa} require`, hint };
  if (commonNames.every((name) => !domainLike.test(name) || permits(constraints, name))) return null;
  return {
    reason: `has no DNS name in its subjectAltName, so its common name counts as a host name, which ${ofCa} do not permit`,
    hint,
  };
}

/** RFC 5280 §4.2.1.10, for a DNS name. */
function permits(constraints: DerValue, host: string): boolean {
  const domainsIn = (listTag: number): readonly string[] =>
    childrenOf(childrenOf(constraints).find(({ tag }) => tag === listTag))
      .flatMap(dnsNamesIn)
      .map((domain) => domain.replace(/\.$/, ""));
  const name = host.toLowerCase().replace(/\.$/, "");
  const contains = (domain: string): boolean =>
    domain === "" || name === domain || name.endsWith(domain.startsWith(".") ? domain : `.${domain}`);
  const permitted = domainsIn(tags.permitted);
  return (permitted.length === 0 || permitted.some(contains)) && !domainsIn(tags.excluded).some(contains);
}

/** The DER content of object identifiers, in hexadecimal: RSA and Ed25519, and the curves P-256, P-384 and P-521. */
const keyTypes: ReadonlySet<string> = new Set([
  "2a864886f70d010101",
  "2b6570",
  "2a8648ce3d030107",
  "2b81040022",
  "2b81040023",
]);
const supportedKeys = "RSA, Ed25519, P-256, P-384 or P-521";

function hasSupportedKey({ raw }: X509Certificate): boolean {
  const [algorithm] = childrenOf(fieldsOf(raw).publicKey);
  return childrenOf(algorithm).some((id) => keyTypes.has(hexOf(id)));
}

export function keyTypeObstacle(leaf: X509Certificate): Obstacle | null {
  if (hasSupportedKey(leaf)) return null;
  return {
    reason:
      "has a type of key that the TLS library does not support, such as RSA-PSS, Ed448, or a rare or unnamed curve",
    hint: `reissue the certificate with a new key: ${supportedKeys}`,
  };
}

/** For a certificate whose signature is valid, although the library does not take `ca` for its issuer. */
export function extensionsObstacle(ca: X509Certificate): Obstacle {
  return {
    reason: `was signed with the key of ${certificateDetails(ca).name}, but the TLS library refuses the extensions of one of the two certificates`,
    hint: "the CA needs the key usage keyCertSign, authorityKeyIdentifier must match the CA, and only a CA may have a pathlen",
  };
}

/** PKCS#1 and ECDSA with SHA-1 or SHA-2, and Ed25519. */
const signatureTypes = /^(?:2a864886f70d01010[5b-e]|2a8648ce3d04(?:01|030[1-4])|2b6570)$/;
const pss = { id: "2a864886f70d01010a", hashTag: 0xa0, saltTag: 0xa2 };
/** The length of SHA-256, SHA-384 and SHA-512, by identifier. Both are in hexadecimal. */
const hashBytes: ReadonlyMap<string, string> = new Map([
  ["608648016503040201", "20"],
  ["608648016503040202", "30"],
  ["608648016503040203", "40"],
]);

/** Why the library cannot tell whether `ca` has signed `certificate`; null if it can. */
export function signatureObstacle(certificate: X509Certificate, ca: X509Certificate): Obstacle | null {
  if (!hasSupportedKey(ca)) {
    return {
      reason: `cannot be verified, because the TLS library does not support the type of key of its CA ${certificateDetails(ca).name}`,
      hint: `issue the certificate with a CA whose key is ${supportedKeys}`,
    };
  }
  const [id, parameters] = childrenOf(fieldsOf(certificate.raw).signatureAlgorithm);
  if (signatureTypes.test(hexOf(id))) return null;
  if (hexOf(id) !== pss.id) {
    const reason = "has a type of signature that the TLS library does not support, such as MD5 or SHA-3";
    return { reason, hint: "reissue the certificate with SHA-256" };
  }
  const parameter = (wanted: number): DerValue | undefined =>
    childrenOf(childrenOf(parameters).find(({ tag }) => tag === wanted))[0];
  if (hashBytes.get(hexOf(childrenOf(parameter(pss.hashTag))[0])) === hexOf(parameter(pss.saltTag))) return null;
  return {
    reason: "has an RSA-PSS signature, which the TLS library supports only with SHA-2 and a salt as long as the hash",
    hint: "reissue the certificate with the options -sha256 -sigopt rsa_pss_saltlen:digest of openssl",
  };
}

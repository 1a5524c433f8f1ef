/** Generates the keys of certificates. Unlike issue.ts, this file is cheap to load. */
import { createPublicKey, generateKeyPairSync } from "node:crypto";

/** Generates a P-256 private key, in PEM. */
export function newPrivateKey(): string {
  return generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ type: "pkcs8", format: "pem" });
}

/** The public key of a private or public key, both in PEM. Throws if `key` is neither. */
export function publicKeyOf(key: string): string {
  return createPublicKey(key).export({ type: "spki", format: "pem" });
}

/** The keys that {@link isUsableKey} accepts. */
export const usableKeys = "P-256, P-384, P-521, Ed25519, or RSA with 2048 to 8192 bits";

/** Whether a public key in PEM is strong enough, and can sign a TLS handshake in every runtime. */
export function isUsableKey(publicKey: string): boolean {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = createPublicKey(publicKey);
  const { modulusLength = 0, namedCurve = "" } = details ?? {};
  if (type === "rsa") return modulusLength >= 2048 && modulusLength <= 8192;
  return type === "ed25519" || namedCurve in curves;
}

/** Keyed by OpenSSL's curve names. */
export const curves: Readonly<Record<string, { readonly namedCurve: string; readonly hash: string }>> = {
  prime256v1: { namedCurve: "P-256", hash: "SHA-256" },
  secp384r1: { namedCurve: "P-384", hash: "SHA-384" },
  secp521r1: { namedCurve: "P-521", hash: "SHA-512" },
};

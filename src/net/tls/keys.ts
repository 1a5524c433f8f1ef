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

/**
 * The format of join tokens, and the values derived from them. docs/internals/design.md#joining has the protocol.
 *
 *     issued token       proa1-<SHA-256 of the CA certificate>-<secret>
 *     pre-shared token   any secret of at least 32 characters, chosen before the cluster exists
 */
import { createHash, createHmac, timingSafeEqual, X509Certificate } from "node:crypto";
import { ProaError } from "../lib/errors.ts";

export interface JoinToken {
  readonly text: string;
  /** Names the token in listings and logs. Not secret. */
  readonly id: string;
  /** The only form of the secret that the cluster stores. It cannot be used to join. */
  readonly verifier: string;
  /** Null for a pre-shared token. */
  readonly caFingerprint: string | null;
}

export const joinTokenPrefix = "proa1-";

/** Ignores surrounding white space. Throws INVALID_REQUEST, with a message that does not repeat the token. */
export function parseJoinToken(input: string): JoinToken {
  const text = input.trim();
  const caFingerprint = /^proa1-([0-9a-f]{64})-[0-9a-f]{32}$/.exec(text)?.[1] ?? null;
  if (caFingerprint === null && (text.includes(joinTokenPrefix) || !/^[!-~]{32,1024}$/.test(text))) {
    throw new ProaError("INVALID_REQUEST", "The join token is incomplete or malformed", {
      hint: "copy the whole output of proa token create; a pre-shared token has at least 32 characters and no spaces",
    });
  }
  const hash = (purpose: string): string => createHash("sha256").update(`proa join ${purpose}\n${text}`).digest("hex");
  return { text, id: hash("id").slice(0, 12), verifier: hash("verifier"), caFingerprint };
}

/** The SHA-256 fingerprint of the first certificate in `pem`. */
export function fingerprintOf(pem: string): string {
  return createHash("sha256").update(new X509Certificate(pem).raw).digest("hex");
}

/** Proves that `statement` comes from a host that knows the token. */
export function proofOf({ verifier }: Pick<JoinToken, "verifier">, statement: string): string {
  return createHmac("sha256", verifier).update(statement).digest("hex");
}

/** Compares in constant time. */
export function isSameSecret(a: string, b: string): boolean {
  const [left, right] = [Buffer.from(a), Buffer.from(b)];
  return left.length === right.length && timingSafeEqual(left, right);
}

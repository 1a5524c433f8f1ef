/**
 * Tokens: claims about an authenticated client, signed with the cluster's secret, so that every node accepts them until
 * they expire. Nodes also attach tokens to the requests that they forward.
 *
 *     token    claims and signature, each in base64url, separated by a dot
 *     claims   u8 kind (1: user, 2: node, 3: user of a forwarded request), u53 expiry time,
 *              u53 policy revision that set the password, name, [u53 idle timeout], which older builds ignore
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { shortText } from "../wire/mod.ts";

/** The content of a token. */
export interface Claims {
  readonly kind: "user" | "node" | "forwarded";
  readonly name: string;
  /** See {@link User}. A later password change invalidates the token. */
  readonly since: number;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
  /** If set, each use keeps the token valid for this many milliseconds. */
  readonly idleMs?: number;
}

/**
 * The signing key: the policy's secret, bound to one cluster, because a cluster restored from a snapshot has the same
 * secret.
 */
export interface SigningKey {
  readonly secret: Uint8Array;
  readonly clusterId: string;
}

const kinds = { user: 1, node: 2, forwarded: 3 } as const;
const kindOf = [null, "user", "node", "forwarded"] as const;

export function writeToken(claims: Claims, signingKey: SigningKey): string {
  const writer = new ByteWriter(64);
  writer.u8(kinds[claims.kind]);
  writer.u53(claims.expiresAt);
  writer.u53(claims.since);
  shortText.write(writer, claims.name);
  if (claims.idleMs !== undefined) writer.u53(claims.idleMs);
  const bytes = writer.take();
  return `${Buffer.from(bytes).toString("base64url")}.${Buffer.from(signatureOf(bytes, signingKey)).toString("base64url")}`;
}

/** The claims of `token`; null if it was not signed with this secret. The caller must check the expiry. */
export function readToken(token: string, signingKey: SigningKey): Claims | null {
  const [claims = "", signature = ""] = token.split(".");
  const bytes = new Uint8Array(Buffer.from(claims, "base64url"));
  const actual = new Uint8Array(Buffer.from(signature, "base64url"));
  const expected = signatureOf(bytes, signingKey);
  if (signingKey.secret.length === 0 || actual.length !== expected.length || !timingSafeEqual(actual, expected))
    return null;
  try {
    const reader = new ByteReader(bytes);
    const kind = kindOf[reader.u8()] ?? null;
    return kind === null
      ? null
      : {
          kind,
          expiresAt: reader.u53(),
          since: reader.u53(),
          name: shortText.read(reader),
          ...(reader.remaining > 0 && { idleMs: reader.u53() }),
        };
  } catch (error) {
    if (error instanceof CorruptError) return null; // signed by a newer build
    throw error;
  }
}

function signatureOf(claims: Uint8Array, { secret, clusterId }: SigningKey): Uint8Array {
  return createHmac("sha256", secret).update(`proa token ${clusterId}\n`).update(claims).digest();
}

/**
 * Tokens: what a node says of a client that has proved who it is, signed with the secret of the cluster, so that every node believes it
 * until it expires. Nodes send them along with the requests that they forward, too.
 *
 *     token    claims and signature, each in base64url, with a dot between them
 *     claims   u8 1: a user, 2: a node, 3: a user for whom a node asks; u53 time of expiry, u53 revision of the rules that gave the password, name,
 *              [u53 idle timeout], which older builds ignore
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { readName, writeName } from "../wire/mod.ts";

/** What a token says. */
export interface Claims {
  readonly kind: "user" | "node" | "forwarded";
  readonly name: string;
  /** Of {@link User}: a later password makes it void. */
  readonly since: number;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
  /** If set, each use keeps the token valid on that node for this many milliseconds. */
  readonly idleMs?: number;
}

/** What signs: the secret in the rules, for one cluster: another that was restored from its snapshot has the same secret. */
export interface Seal {
  readonly secret: Uint8Array;
  readonly clusterId: string;
}

const kinds = { user: 1, node: 2, forwarded: 3 } as const;
const kindOf = [null, "user", "node", "forwarded"] as const;

export function writeToken(claims: Claims, seal: Seal): string {
  const writer = new ByteWriter(64);
  writer.u8(kinds[claims.kind]);
  writer.u53(claims.expiresAt);
  writer.u53(claims.since);
  writeName(writer, claims.name);
  if (claims.idleMs !== undefined) writer.u53(claims.idleMs);
  const bytes = writer.take();
  return `${Buffer.from(bytes).toString("base64url")}.${Buffer.from(signatureOf(bytes, seal)).toString("base64url")}`;
}

/** What `token` says; null where it was not signed with this secret. Whether it has expired is for the caller to see. */
export function readToken(token: string, seal: Seal): Claims | null {
  const [claims = "", signature = ""] = token.split(".");
  const bytes = new Uint8Array(Buffer.from(claims, "base64url"));
  const given = new Uint8Array(Buffer.from(signature, "base64url"));
  const expected = signatureOf(bytes, seal);
  if (seal.secret.length === 0 || given.length !== expected.length || !timingSafeEqual(given, expected)) return null;
  try {
    const reader = new ByteReader(bytes);
    const kind = kindOf[reader.u8()] ?? null;
    return kind === null
      ? null
      : {
          kind,
          expiresAt: reader.u53(),
          since: reader.u53(),
          name: readName(reader),
          ...(reader.remaining > 0 && { idleMs: reader.u53() }),
        };
  } catch (error) {
    if (error instanceof CorruptError) return null; // signed by a newer build
    throw error;
  }
}

function signatureOf(claims: Uint8Array, { secret, clusterId }: Seal): Uint8Array {
  return createHmac("sha256", secret).update(`proa token ${clusterId}\n`).update(claims).digest();
}

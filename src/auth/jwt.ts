/** JSON Web Tokens with the claims of etcd: `username`, the policy `revision` at which the user signed in, and `exp`. */
import type { KeyObject } from "node:crypto";
import { SignJWT, jwtVerify } from "jose";
import { ProaError } from "../lib/errors.ts";

export interface JwtOptions {
  /** A JWS algorithm, such as `RS256`. */
  readonly method: string;
  /** Null if another program issues the tokens. */
  readonly signingKey: KeyObject | null;
  readonly verifyingKey: KeyObject;
  readonly ttlMs: number;
}

export interface JwtClaims {
  readonly name: string;
  readonly revision: number;
  /** The cluster that issued the token. Tokens of other programs name none. */
  readonly clusterId: string | undefined;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

export class JwtTokens {
  constructor(private readonly options: JwtOptions) {}

  /** Throws INVALID_REQUEST if there is no signing key, and the library's error if the key does not suit the method. */
  sign({ name, revision, clusterId }: Omit<JwtClaims, "expiresAt">, now: number): Promise<string> {
    const { method, signingKey, ttlMs } = this.options;
    if (signingKey === null)
      throw new ProaError("INVALID_REQUEST", "Cannot sign in: this member has only the key that verifies tokens");
    return new SignJWT({ username: name, revision, proa_cluster: clusterId })
      .setProtectedHeader({ alg: method, typ: "JWT" })
      .setExpirationTime(Math.ceil((now + ttlMs) / 1000))
      .sign(signingKey);
  }

  /** Null unless the token is valid at `now`. */
  async verify(token: string, now: number): Promise<JwtClaims | null> {
    const { method, verifyingKey } = this.options;
    const options = { algorithms: [method], currentDate: new Date(now) };
    const verified = await jwtVerify(token, verifyingKey, options).catch(() => null);
    const { username: name, revision, proa_cluster: issuer, exp = Infinity } = verified?.payload ?? {};
    const clusterId = typeof issuer === "string" ? issuer : undefined;
    return typeof name === "string" && typeof revision === "number"
      ? { name, revision, clusterId, expiresAt: exp * 1000 }
      : null;
  }
}

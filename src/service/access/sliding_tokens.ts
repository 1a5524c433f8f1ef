/** Extends tokens while they are in use, as etcd does. The extension is local to this node and is lost on restart. */
import type { Claims } from "../../auth/tokens.ts";

/** Shared by all connections that present the same token. */
export interface TokenLifetime {
  /** Wall-clock time in milliseconds. */
  expiresAt: number;
  readonly idleMs: number;
}

/** Beyond this many tokens, the half that was used least recently falls back to its signed expiry. */
const tokensMax = 100_000;

export class SlidingTokens {
  private lifetimes = new Map<string, TokenLifetime>();

  /** `claims` must be verified. Returns undefined for a token with a fixed expiry. */
  lifetimeOf({ name, since, expiresAt, idleMs }: Claims): TokenLifetime | undefined {
    if (idleMs === undefined) return undefined;
    if (this.lifetimes.size >= tokensMax)
      this.lifetimes = new Map(
        [...this.lifetimes].sort(([, a], [, b]) => b.expiresAt - a.expiresAt).slice(0, tokensMax / 2),
      );
    const key = `${expiresAt} ${since} ${name}`;
    const lifetime = this.lifetimes.get(key) ?? { expiresAt, idleMs };
    this.lifetimes.set(key, lifetime);
    return lifetime;
  }
}

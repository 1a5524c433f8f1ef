/**
 * Extends tokens while they are in use, as etcd does. An extension changes only the expiry: the signature, the user and
 * the password are still checked against the policy. `token_sharing.ts` tells the other members.
 */
import { hash } from "node:crypto";
import type { Claims } from "../../auth/tokens.ts";

/** Shared by all connections that present the same token. Times are wall-clock milliseconds. */
export interface TokenLifetime {
  /** A digest of the claims. It is no credential. */
  readonly id: string;
  expiresAt: number;
  /** The latest expiry that was sent to the other members or came from one; 0 if there is none. */
  sharedUntil: number;
  /** Whether too few members responded when this node last asked them about the token. */
  isUnconfirmed: boolean;
}

export interface TokenExpiry {
  readonly id: string;
  readonly expires_at: number;
}

/** Beyond this many tokens, the half that was used least recently falls back to its signed expiry. */
const tokensMax = 100_000;

/** An extension is shared once it exceeds this fraction of the idle timeout, so short-lived clients cause no traffic. */
const unsharedFractionMax = 1 / 10;

export interface TokenPeers {
  /** Sends the expiry to the other members soon. */
  announce(lifetime: TokenLifetime): void;
  /** Asks the other members for a later expiry. Never rejects. */
  confirm(lifetime: TokenLifetime): Promise<void>;
  /** Called when the result of {@link SlidingTokens.shared} has changed. */
  onShared(): void;
}

/** One presented token. */
export class SlidingToken {
  constructor(
    private readonly claims: Required<Claims>,
    private readonly lifetime: TokenLifetime,
    private readonly peers: TokenPeers | null,
  ) {}

  get expiresAt(): number {
    return this.lifetime.expiresAt;
  }

  get isUnconfirmed(): boolean {
    return this.lifetime.isUnconfirmed;
  }

  /** Restarts the idle timeout. Returns false if the token has expired, as far as this node knows. */
  use(now: number): boolean {
    const { lifetime, claims } = this;
    if (lifetime.expiresAt <= now) return false;
    lifetime.expiresAt = now + claims.idleMs;
    const unsharedMs = lifetime.expiresAt - Math.max(lifetime.sharedUntil, claims.expiresAt);
    if (this.peers !== null && unsharedMs > unsharedFractionMax * claims.idleMs) {
      lifetime.sharedUntil = lifetime.expiresAt;
      this.peers.announce(lifetime);
    }
    return true;
  }

  /** Finds out whether the token was used on another member. */
  async confirm(): Promise<void> {
    await this.peers?.confirm(this.lifetime);
  }
}

export class SlidingTokens {
  peers: TokenPeers | null = null;
  private lifetimes = new Map<string, TokenLifetime>();

  /** `claims` must be verified. Returns undefined for a token with a fixed expiry. */
  tokenOf(claims: Claims): SlidingToken | undefined {
    const { kind, name, since, expiresAt, idleMs } = claims;
    if (idleMs === undefined) return undefined;
    const id = hash("sha256", `${kind} ${expiresAt} ${since} ${name}`, "base64url").slice(0, 22);
    // The token of a forwarded stream is presented to one node only.
    return new SlidingToken({ ...claims, idleMs }, this.extend(id, expiresAt), kind === "user" ? this.peers : null);
  }

  /** Adopts the expiries that are later than those of this node. Returns the resulting expiries. */
  merge(expiries: readonly TokenExpiry[]): TokenExpiry[] {
    return expiries.map(({ id, expires_at: expiresAt }) => {
      const lifetime = this.extend(id, expiresAt);
      if (expiresAt > lifetime.sharedUntil) {
        lifetime.sharedUntil = expiresAt;
        this.peers?.onShared();
      }
      return expiryOf(lifetime);
    });
  }

  /** The valid tokens whose extension was shared. */
  shared(now: number): TokenExpiry[] {
    return [...this.lifetimes.values()]
      .filter(({ sharedUntil, expiresAt }) => sharedUntil > 0 && expiresAt > now)
      .map(expiryOf);
  }

  private extend(id: string, expiresAt: number): TokenLifetime {
    if (this.lifetimes.size >= tokensMax)
      this.lifetimes = new Map(
        [...this.lifetimes].sort(([, a], [, b]) => b.expiresAt - a.expiresAt).slice(0, tokensMax / 2),
      );
    const lifetime = this.lifetimes.get(id) ?? { id, expiresAt, sharedUntil: 0, isUnconfirmed: false };
    lifetime.expiresAt = Math.max(lifetime.expiresAt, expiresAt);
    this.lifetimes.set(id, lifetime);
    return lifetime;
  }
}

export function expiryOf({ id, expiresAt }: TokenLifetime): TokenExpiry {
  return { id, expires_at: Math.floor(expiresAt) };
}

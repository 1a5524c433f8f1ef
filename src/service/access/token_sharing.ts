/**
 * Keeps a token that is in use valid on every member. A node sends its extensions to the others, because it may fail. It
 * asks them before it denies an expired token, because it may have missed theirs. It saves what it knows, because all
 * members may restart. The log is not involved, so this works without a leader.
 */
import { memberIds } from "../../api/cluster_view.ts";
import { tokenExpiries, tokenExpiriesMax } from "../../api/schema_parts.ts";
import { detach } from "../../net/http/failure_boundary.ts";
import type { Server } from "../../raft/mod.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { expiryOf, type TokenExpiry, type TokenLifetime, type TokenPeers } from "./sliding_tokens.ts";

/** Keeps expiries across a restart. If it loses them, clients must sign in again. */
export interface TokenStorage {
  load(): readonly TokenExpiry[];
  /** Never rejects. */
  save(expiries: readonly TokenExpiry[]): Promise<void>;
}

/** How long extensions are collected for one request or one save. Milliseconds. */
const batchMs = 50;
const peerTimeoutMs = 1000;

export class TokenSharing implements TokenPeers {
  private readonly unannounced = new Set<TokenLifetime>();
  private readonly confirmations = new Map<TokenLifetime, Promise<void>>();
  private cancelAnnouncement: (() => void) | null = null;
  private cancelSave: (() => void) | null = null;
  private saving = Promise.resolve();
  private savedCount = 0;
  private isStopped = false;

  constructor(
    private readonly context: Pick<ServiceContext, "node" | "clock" | "platform" | "router" | "access">,
    private readonly storage: TokenStorage | null,
  ) {
    context.access.slidingTokens.merge(storage?.load() ?? []);
    context.access.slidingTokens.peers = this;
  }

  announce(lifetime: TokenLifetime): void {
    if (this.isStopped) return;
    const { clock } = this.context;
    this.unannounced.add(lifetime);
    this.onShared();
    this.cancelAnnouncement ??= clock.at(clock.now() + batchMs, () => {
      this.cancelAnnouncement = null;
      const expiries = [...this.unannounced].map(expiryOf);
      this.unannounced.clear();
      while (expiries.length > 0) {
        const batch = expiries.splice(0, tokenExpiriesMax);
        for (const peer of this.peers) detach(this.exchange(peer, batch));
      }
    });
  }

  confirm(lifetime: TokenLifetime): Promise<void> {
    const { confirmations } = this;
    const confirmation =
      confirmations.get(lifetime) ?? this.ask(lifetime).finally(() => confirmations.delete(lifetime));
    confirmations.set(lifetime, confirmation);
    return confirmation;
  }

  /** Each save writes all tokens, so saves are a millisecond further apart for every ten tokens. */
  onShared(): void {
    if (this.isStopped) return;
    const { clock } = this.context;
    this.cancelSave ??= clock.at(clock.now() + batchMs + this.savedCount / 10, () => this.save());
  }

  /** Resolves when the expiries are saved. */
  stop(): Promise<void> {
    this.isStopped = true;
    this.cancelAnnouncement?.();
    if (this.cancelSave !== null) {
      this.cancelSave();
      this.save();
    }
    return this.saving;
  }

  private save(): void {
    const { access, platform } = this.context;
    this.saving = this.saving.then(() => {
      this.cancelSave = null;
      const expiries = access.slidingTokens.shared(platform.wallTime());
      this.savedCount = expiries.length;
      return this.storage?.save(expiries);
    });
  }

  /** Resolves as soon as one member has extended the token. */
  private async ask(lifetime: TokenLifetime): Promise<void> {
    const { node, platform } = this.context;
    const responded = new Set([node.id]);
    const extended = Promise.withResolvers<true>();
    const requests = this.peers.map(async (peer) => {
      if (await this.exchange(peer, [expiryOf(lifetime)])) responded.add(peer.id);
      if (lifetime.expiresAt > platform.wallTime()) extended.resolve(true);
    });
    await Promise.race([extended.promise, Promise.all(requests)]);
    const { voters } = node.status(groupZero).members;
    const hasMajority = 2 * voters.filter((id) => responded.has(id)).length > voters.length;
    lifetime.isUnconfirmed = !hasMajority && lifetime.expiresAt <= platform.wallTime();
  }

  /** Returns whether the peer has responded with its expiries. */
  private async exchange(peer: Server, tokens: TokenExpiry[]): Promise<boolean> {
    const { router, access } = this.context;
    const options = { timeoutMs: peerTimeoutMs };
    const { value } = await router.http.call(peer, "POST /v1/auth/expiries", { body: { tokens } }, options);
    access.slidingTokens.merge(tokenExpiries.safeParse(value).data?.tokens ?? []);
    return value !== null;
  }

  private get peers(): readonly Server[] {
    const { node } = this.context;
    const ids = memberIds(node.status(groupZero).members);
    return node.servers.filter(({ id }) => id !== node.id && ids.includes(id));
  }
}

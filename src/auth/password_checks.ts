/**
 * Verifies passwords and limits guessing by source address. The checks of one address run one after another, and the
 * limit applies before the cache of correct passwords, so no response reveals anything about a guess that is not counted.
 */
import { createHmac, randomBytes } from "node:crypto";
import { isPassword } from "./passwords.ts";
import type { User } from "./rules.ts";

export type PasswordCheck =
  | { readonly kind: "right" | "wrong" }
  /** Too many checks are queued, or the source sent too many wrong passwords. The client may retry later. */
  | { readonly kind: "busy" }
  | { readonly kind: "barred"; readonly waitMs: number };

/** Leaves the runtime's thread pool free for other work, and limits hashing memory to 64 MiB. */
const atOnceMax = 2;
const waitingMax = 256;
/** The limit on queued checks for one source. */
const waitingOfSourceMax = 32;
/** A source may send this many wrong passwords in a burst, and one more after each pause. */
const wrongMax = 10;
const pauseMs = 3000;
const sourcesMax = 10_000;
/** The size of the password cache. Its entries are digests under a key that only this process has. */
const rememberedMax = 10_000;

interface Source {
  /** When the source regains its full allowance, unless it sends another wrong password. */
  freeAt: number;
  waiting: number;
  /** Settles when the last queued check of this source has ended. */
  last: Promise<unknown>;
}

export class PasswordChecks {
  private readonly key = randomBytes(32);
  private readonly remembered = new Set<string>();
  /** Wrong passwords by source. Repeating one is no new guess, so an outdated client does not block its host. */
  private readonly rejected = new Set<string>();
  /** Checks in flight. Concurrent requests with the same password share one check. */
  private readonly pending = new Map<string, Promise<PasswordCheck>>();
  private readonly sources = new Map<string, Source>();
  private readonly queue: (() => void)[] = [];
  private running = 0;

  /** `now` is a monotonic clock in milliseconds. */
  constructor(private readonly now: () => number) {}

  /** `user` is undefined if the name is unknown. Rejecting an unknown name takes as long as rejecting a password. */
  check(name: string, password: string, user: User | undefined, from: string): Promise<PasswordCheck> {
    const since = user?.since ?? 0;
    const memo = createHmac("sha256", this.key).update(`${since}\n${name}\n${password}`).digest("base64");
    const key = `${from} ${memo}`;
    const known = this.pending.get(key);
    if (known !== undefined) return known;
    const source = this.sourceOf(from);
    if (source.waiting >= waitingOfSourceMax) return Promise.resolve({ kind: "busy" });
    source.waiting++;
    const run = (): Promise<PasswordCheck> => this.compare({ password, memo, key }, user, source);
    const check = source.last.then(run, run).finally(() => {
      source.waiting--;
      this.pending.delete(key);
    });
    source.last = check;
    this.pending.set(key, check);
    return check;
  }

  private async compare(
    { password, memo, key }: { readonly key: string; readonly password: string; readonly memo: string },
    user: User | undefined,
    source: Source,
  ): Promise<PasswordCheck> {
    const waitMs = source.freeAt - this.now() - (wrongMax - 1) * pauseMs;
    if (waitMs > 0) return { kind: "barred", waitMs };
    if (this.remembered.has(memo)) return { kind: "right" };
    if (this.rejected.has(key)) return { kind: "wrong" };
    const isBusy = this.queue.length >= waitingMax;
    if (!isBusy && (await this.verify(password, user))) {
      remember(this.remembered, memo);
      return { kind: "right" };
    }
    if (!isBusy) remember(this.rejected, key);
    // "Busy" counts as a guess too: it reveals that the password is not in the cache.
    source.freeAt = Math.max(source.freeAt, this.now()) + pauseMs;
    return { kind: isBusy ? "busy" : "wrong" };
  }

  private async verify(password: string, user: User | undefined): Promise<boolean> {
    await this.turn();
    try {
      return await isPassword(password, user?.digest ?? new Uint8Array(0));
    } finally {
      this.running--;
      this.queue.shift()?.();
    }
  }

  private turn(): Promise<void> {
    if (this.running < atOnceMax && this.queue.length === 0) {
      this.running++;
      return Promise.resolve();
    }
    return new Promise((resolve) => {
      this.queue.push(() => {
        this.running++;
        resolve();
      });
    });
  }

  private sourceOf(from: string): Source {
    let source = this.sources.get(from);
    if (source !== undefined) return source;
    if (this.sources.size >= sourcesMax) this.forgetSources();
    source = { freeAt: -Infinity, waiting: 0, last: Promise.resolve() };
    this.sources.set(from, source);
    return source;
  }

  /** Evicts idle sources that have their full allowance, and then the oldest sources if the table is still full. */
  private forgetSources(): void {
    const now = this.now();
    for (const [from, { freeAt, waiting }] of this.sources)
      if (waiting === 0 && freeAt <= now) this.sources.delete(from);
    for (const from of this.sources.keys()) {
      if (this.sources.size < sourcesMax) break;
      this.sources.delete(from);
    }
  }
}

function remember(cache: Set<string>, entry: string): void {
  cache.add(entry);
  const [oldest] = cache;
  if (cache.size > rememberedMax && oldest !== undefined) cache.delete(oldest);
}

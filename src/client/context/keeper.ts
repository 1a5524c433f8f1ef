/**
 * Keeps a saved context up to date: renews its certificate, and follows the CA and the members. It acts only when a node
 * announces a change, and no failure of it reaches a call. Processes that share the context take turns through its state.
 */
import { listsEndpoint } from "../../api/endpoints.ts";
import { ProaError } from "../../lib/errors.ts";
import { pause } from "../../lib/async/sleep.ts";
import { isError } from "../../lib/system_errors.ts";
import type { Platform } from "../../runtime/platform.ts";
import { probe, type Sender } from "../http/exchange.ts";
import type { Security } from "../security.ts";
import { type Announcement, type AnnouncementListener, noDigest } from "./announcement.ts";
import { addressIn } from "./members.ts";
import { expiryOf, fetchChange, graceMs, type KnownContext } from "./refresh.ts";
import { isRelated } from "./source.ts";
import { type Attempt, checksumOf, type ContextState, historyOf } from "./state.ts";
import type { ContextChange, ContextStorage, StoredContext } from "./storage.ts";

export interface KeeperOptions {
  readonly storage: ContextStorage;
  readonly platform: Platform;
  /** Presents the files that the context has at the time of each connection. */
  readonly security: Security;
  /** The `Authorization` header; null sends none. */
  readonly authorization: string | null;
  /** Whether the caller has chosen its endpoints itself, as with `--endpoints`. Default: false. */
  readonly hasOwnEndpoints?: boolean;
  /** Called with one line for each refresh. */
  readonly trace?: (line: string) => void;
}

/** Which parts of the context have changed. */
export type ContextChanges = Readonly<Record<"certificate" | "ca" | "endpoints", boolean>>;

/** The promise of a listener must settle soon. The cluster hears of a new certificate only afterwards. */
export type ContextListener = (changes: ContextChanges) => Promise<void> | void;

/** A certificate that is close to its expiry and has not been renewed. */
export interface ExpiryWarning {
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
  readonly reason: string;
}

/** The time for one request on a fast network, and on any network. Milliseconds. */
const requestMs = { min: 1500, max: 10_000 };
/** The response time that is assumed after a failure doubles between these limits. Milliseconds. */
const slowResponseMs = { first: 1500, max: 3000 };
/** The pause after a failure doubles between these limits. Milliseconds. */
const backoffMs = { first: 1000, max: 60_000 };
/** How often a running client reads its context, and how often while another process refreshes it. Milliseconds. */
const reloadMs = { usual: 2000, pending: 250 };
/** The limits of the interval in which a running client asks for announcements. Milliseconds. */
const probeMs = { min: 2000, max: 60_000 };
/** How long a call waits for a refresh that it has started. Milliseconds. */
const holdMsMax = 1000;
/** Stands for a host name that the process may not read. */
const unknownHost = "machine";

export class ContextKeeper implements AnnouncementListener {
  /** Grows with each response of a node for which the request's context was outdated. */
  announcementCount = 0;
  /** Null while the context is missing, or leads to another cluster than at first. */
  private known: KnownContext | null = null;
  /** The last value of {@link known} that was not null. */
  private latest: KnownContext | null = null;
  /** The announcement that has not been handled, and the certificate that the client had then. */
  private pending: (Announcement & { readonly cert: string | null }) | null = null;
  private running: Promise<void> | null = null;
  /** The last failure of this process, which a full disk keeps out of the state. */
  private failure: Attempt | undefined;
  private readonly listeners = new Set<ContextListener>();
  private cancelTimer: (() => void) | null = null;
  /** When a node was last asked for announcements; null if none was. */
  private askedAt: number | null = null;
  private readonly host: string;
  private readonly sender: Sender & { readonly platform: Platform };

  constructor(private readonly options: KeeperOptions) {
    const { platform, security, authorization } = options;
    this.sender = { platform, security, authorization };
    const host = platform.identity?.().host ?? "";
    this.host = host.replace(/[^\w.-]/g, "").slice(0, 48) || unknownHost;
    void this.reload();
  }

  /** The context as it was last read; null if it could never be read. */
  get context(): StoredContext | null {
    return this.latest;
  }

  /** The endpoints of the context, without their scheme; null if the caller has its own. */
  get endpoints(): readonly string[] | null {
    return this.options.hasOwnEndpoints === true ? null : (this.latest?.endpoints.map(addressIn) ?? null);
  }

  digest(): string | null {
    this.askedAt ??= this.options.platform.clock.now();
    return this.known && (handledDigest(this.known) ?? noDigest);
  }

  hear(announcement: Announcement): void {
    if (this.known === null) return;
    this.announcementCount++;
    const [digest, { cluster }] = [handledDigest(this.known), this.known.state];
    if (announcement.digest === digest || (cluster !== undefined && !isRelated(cluster, announcement.cluster))) return;
    // A node without a leader must not hide the announcement of a node that can help.
    if (announcement.hasLeader || this.pending === null) this.pending = { ...announcement, cert: this.known.cert };
    this.start();
  }

  /**
   * Calls `listener` when this or another process has changed the context. While there is a listener, timers that do not
   * keep the process alive renew the certificate of an idle client. Returns the function that ends the subscription.
   */
  subscribe(listener: ContextListener): () => void {
    this.listeners.add(listener);
    if (this.cancelTimer === null) this.schedule();
    return () => {
      this.listeners.delete(listener);
      if (this.listeners.size > 0) return;
      this.cancelTimer?.();
      this.cancelTimer = null;
    };
  }

  /** Asks all endpoints for an announcement, which starts a refresh. Resolves once a node with a leader has responded. */
  async ask(timeoutMs: number): Promise<void> {
    const others = new AbortController();
    const sender = { ...this.sender, keeper: this, closing: others.signal };
    const probes = (this.known?.endpoints ?? []).map(async (endpoint) => {
      const response = await probe(addressIn(endpoint), "GET /livez", timeoutMs, sender);
      if (response?.headers.get("x-proa-leader")) others.abort();
    });
    await Promise.allSettled(probes);
  }

  /** Resolves when no refresh is in flight. A command waits for it before it exits. */
  settle(): Promise<void> {
    return this.running ?? Promise.resolve();
  }

  /** Delays the end of a call for a small part of its `remainingMs`, because a program may exit right after the call. */
  async hold(remainingMs: number): Promise<void> {
    if (this.running === null) return;
    await pause(this.options.platform.clock, Math.min(holdMsMax, remainingMs / 4), { until: this.running });
  }

  /** Null unless the cluster does not renew the certificate, or an announcement could not be handled. */
  async expiryWarning(): Promise<ExpiryWarning | null> {
    const { known, pending } = this;
    if (known === null || known.cert === null || this.running !== null) return null;
    const failed = pending?.hasLeader === false ? "the cluster has no leader" : this.lastAttempt(known)?.reason;
    const { expiry: final } = known.state;
    if (final === undefined && (pending === null || failed === undefined)) return null;
    const expiry = final ?? (await this.options.storage.inspect(known.cert).then(expiryOf, () => null));
    const now = this.options.platform.wallTime();
    if (expiry === null || now < expiry.warn_at || now >= expiry.expires_at) return null; // the nodes report the expiry itself
    const reason = final === undefined ? `its renewal failed: ${failed}` : "the cluster does not renew it";
    return { expiresAt: expiry.expires_at, reason };
  }

  private schedule(): void {
    const { clock } = this.options.platform;
    const tick = (): void => {
      if (this.running === null) void this.reload();
      // First, because an announcement that cannot be handled is tried at every tick, and would prevent every probe.
      if (this.pending?.hasLeader !== true) this.maybeProbe();
      this.start();
      if (this.listeners.size > 0) this.schedule();
    };
    this.cancelTimer?.();
    const isAwaited = this.pending?.hasLeader === true && (this.known?.state.attempt?.failures ?? 0) === 0;
    const delayMs = isAwaited && this.failure === undefined ? reloadMs.pending : reloadMs.usual;
    this.cancelTimer = clock.at(clock.now() + delayMs, tick, { unref: true });
  }

  /**
   * A client may have no connection, or one to a dead host. The nodes decide whether a certificate is due, so a wrong clock
   * or a suspended machine only delays the question by one interval.
   */
  private maybeProbe(): void {
    const { known, askedAt } = this;
    const now = this.options.platform.clock.now();
    const renewInMs = this.pending === null ? (known?.state.renew_in_ms ?? Infinity) : 0;
    const intervalMs = Math.min(probeMs.max, Math.max(probeMs.min * 2 ** (this.failure?.failures ?? 0), renewInMs / 4));
    if (known === null || this.running !== null || (askedAt !== null && now < askedAt + intervalMs)) return;
    this.askedAt = Infinity; // probes that overlap could keep the process alive
    const sender = { ...this.sender, keeper: this };
    const askInTurn = async (): Promise<void> => {
      for (const endpoint of known.endpoints) {
        if (this.listeners.size === 0) return;
        const response = await probe(addressIn(endpoint), "GET /livez", probeMs.min, sender);
        if (response?.headers.get("x-proa-leader")) return;
      }
    };
    void askInTurn()
      .catch(() => undefined) // the next call reports unusable files
      .then(() => (this.askedAt = this.options.platform.clock.now()));
  }

  /** Reads the context, and resolves when the listeners have handled any change. */
  private async reload(): Promise<void> {
    const { latest: before } = this;
    const stored = this.options.storage.read();
    const after = stored && this.withState(stored);
    this.known = after !== null && (before === null || isSuccessor(after, before)) ? after : null;
    if (this.known === null) return;
    this.latest = this.known;
    if (before === null) return;
    const { cert, key, ca, endpoints } = this.known;
    const changes = {
      certificate: cert !== before.cert || key !== before.key,
      ca: ca !== before.ca,
      endpoints: endpoints.join() !== before.endpoints.join(),
    };
    if (!changes.certificate && !changes.ca && !changes.endpoints) return;
    await Promise.allSettled([...this.listeners].map(async (listener) => listener(changes)));
  }

  private withState(stored: StoredContext): KnownContext {
    const checksum = checksumOf(stored);
    const state = stored.state?.checksum === checksum ? stored.state : historyOf(stored.state ?? {});
    const { origin = checksum, follows = stored.isImported === true } = state;
    return { ...stored, state: { ...state, machine: this.machineName(state.machine), origin, follows, checksum } };
  }

  /**
   * Clones of a disk differ only in their host names. A renamed host therefore counts twice, which holds up a rotation but
   * locks no client out. If one process of a machine may not read the host name, all of them keep the saved name.
   */
  private machineName(saved = ""): string {
    const suffix = `-${this.options.storage.copyId}`;
    const isKept = this.host === unknownHost ? saved.endsWith(suffix) : saved === unknownHost + suffix;
    return isKept ? saved : this.host + suffix;
  }

  private start(): void {
    if (this.running !== null || this.pending === null) return;
    this.running = this.handlePending().finally(() => {
      this.running = null;
      if (this.listeners.size > 0) this.schedule();
    });
  }

  private async handlePending(): Promise<void> {
    await this.reload();
    const { known, pending } = this;
    if (pending === null) return;
    if (known === null || handledDigest(known) === pending.digest || isRenewedElsewhere(known, pending)) {
      [this.pending, this.failure] = [null, undefined];
      return;
    }
    if (!pending.hasLeader || this.isBlocked(known)) return;
    try {
      if (!(await this.refresh(known, pending))) return;
      this.failure = undefined;
      // What was announced meanwhile may be about the former certificate. If it is news, a node announces it again.
      if (this.pending === pending || this.pending?.digest === pending.digest) this.pending = null;
    } catch (error) {
      // Even an unexpected error must not end the program, whose calls still work.
      await this.onFailure(error);
    }
  }

  /** False if another process has come first. */
  private async refresh(context: KnownContext, heard: Announcement): Promise<boolean> {
    const { storage, platform, trace } = this.options;
    // The nodes may have become slower since the announcement. With fixed limits, every attempt would then fail.
    const { failures = 0 } = this.lastAttempt(context) ?? {};
    const assumedMs = failures === 0 ? 0 : Math.min(slowResponseMs.max, slowResponseMs.first * 2 ** (failures - 1));
    const announcement = { ...heard, elapsedMs: Math.max(heard.elapsedMs, assumedMs) };
    const limitMs = Math.min(requestMs.max, requestMs.min + 3 * announcement.elapsedMs);
    const now = platform.wallTime();
    const attempt = {
      failures: 0,
      ...this.lastAttempt(context),
      from: now,
      until: now + 2 * limitMs + graceMs,
      pid: storage.processes?.ownId,
    };
    // The claim keeps other processes from asking too, and shows that this one could save the response.
    let current: KnownContext = { ...context, state: { ...context.state, attempt } };
    if (!(await this.replace(context, { state: current.state }))) return false;
    // The second request presents the new certificate. Only then does the cluster count this machine as renewed.
    for (const isFirst of [true, false]) {
      const deadline = platform.clock.now() + limitMs;
      const change = await fetchChange(current, { storage, sender: this.sender, announcement, deadline });
      const isRenewed = change.cert !== undefined;
      const state = isRenewed ? { ...change.state, attempt } : change.state;
      const isSaved = await this.replace(current, { ...change, state });
      if (isSaved) trace?.(isRenewed ? "renewed the certificate of the context" : "the context is up to date");
      if (!isSaved || !isRenewed || !isFirst || this.known === null) return isSaved;
      current = this.known;
    }
    return true;
  }

  /** A response is about the context that has asked. Saved into another one, it could undo an import or a later response. */
  private async replace(expected: KnownContext, change: ContextChange): Promise<boolean> {
    const isSaved = await this.options.storage.change((stored) => {
      const { key, state } = this.withState(stored);
      const isSame = key === expected.key && state.checksum === expected.state.checksum;
      const isTurn = state.digest === expected.state.digest && state.attempt?.from === expected.state.attempt?.from;
      return isSame && isTurn ? change : null;
    });
    await this.reload();
    return isSaved;
  }

  private async onFailure(error: unknown): Promise<void> {
    const reason = isError(error) ? error.message : String(error);
    const { known } = this;
    const { platform, trace } = this.options;
    trace?.(`cannot refresh the context: ${reason}`);
    if (known === null) return;
    const failures = (this.lastAttempt(known)?.failures ?? 0) + 1;
    // A short-lived certificate must get several attempts in the second half of its lifetime.
    const limitMs = Math.min(backoffMs.max, Math.max(backoffMs.first, (known.state.renew_in_ms ?? Infinity) / 8));
    const from = platform.wallTime();
    const attempt = { from, until: from + Math.min(limitMs, backoffMs.first * 2 ** (failures - 1)), failures, reason };
    this.failure = attempt;
    // Another process may have a valid password or token, and need not pause.
    const shared = error instanceof ProaError && error.code === "UNAUTHORIZED" ? undefined : attempt;
    await this.replace(known, { state: { ...known.state, attempt: shared } }).catch(() => false); // as on a full disk
  }

  private lastAttempt({ state: { attempt } }: KnownContext): Attempt | undefined {
    return (this.failure?.from ?? -Infinity) > (attempt?.from ?? -Infinity) ? this.failure : attempt;
  }

  /** A clock that was set back ends a pause, instead of extending it. */
  private isBlocked(context: KnownContext): boolean {
    const { platform, storage } = this.options;
    const now = platform.wallTime();
    const isAbandoned = ({ pid }: Attempt): boolean => pid !== undefined && storage.processes?.hasEnded(pid) === true;
    return [this.failure, context.state.attempt].some(
      (each) => each && each.from <= now && now < each.until && !isAbandoned(each),
    );
  }
}

/** The cluster must hear from each machine, so the digest of another machine does not count. */
function handledDigest({ state: { digest, handled_by, machine } }: KnownContext): string | undefined {
  return handled_by?.includes(machine) === true ? digest : undefined;
}

/** The digest was then that of the former certificate. */
function isRenewedElsewhere(context: KnownContext, heard: { readonly cert: string | null }): boolean {
  return context.cert !== heard.cert && handledDigest(context) !== undefined;
}

/** A running client does not follow a context that was replaced by that of another cluster. */
export function isSuccessor(after: StoredContext, before: StoredContext): boolean {
  const [own, other]: readonly ContextState["cluster"][] = [before.state?.cluster, after.state?.cluster];
  if (own !== undefined && other !== undefined) return isRelated(own, other);
  return after.endpoints.some((endpoint) => listsEndpoint(before.endpoints, endpoint));
}

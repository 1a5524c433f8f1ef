/**
 * The lease behind a lock, an election, a kept lease or a registration. A session renews its lease, watches its key,
 * reports its loss, and removes both when it is released.
 */
import { ProaError, type ErrorReason, nullIfFailed } from "../../lib/errors.ts";
import { pause } from "../../lib/async/sleep.ts";
import { epochOf } from "../../lib/cluster/epoch.ts";
import type { Platform } from "../../runtime/platform.ts";
import { defaultRevisionBump, type GrantedLease } from "../../wire/mod.ts";
import { closedError } from "../call_errors.ts";
import type { CallOptions, OperationRunner, RangeOptions } from "../calls.ts";
import { HistoryPin, isOtherCluster, isOtherHistory } from "../history_pin.ts";
import type { KeyStore } from "../keys/key_store.ts";
import type { Bytes, KeyValue } from "../keys/key_value.ts";
import type { RangePage } from "../keys/operations.ts";
import type { Selection } from "../keys/selection.ts";
import { txnOperation } from "../keys/txn.ts";
import { outcomeError, UnknownOutcomeError } from "../outcomes.ts";
import type { ClientClock, ConnectionState } from "../rpc/router.ts";
import { isTransient } from "../watch/watch.ts";
import { withStart } from "../watch/watch_starts.ts";
import { denialIn, KeepAlive, type Loss } from "./keep_alive.ts";
import { grantOperation, leaseQueryOperation, renewOperation, revokeOperation } from "./operations.ts";
import type { TurnRouter } from "./turn_poll.ts";
import { LeaseValidity } from "./validity.ts";

/** The client methods that a session uses. */
export interface SessionClient
  extends OperationRunner, Pick<KeyStore, "checkOptions" | "get" | "put" | "scan" | "watch"> {
  range(selection: Selection, options: RangeOptions): Promise<RangePage>;
}

/** What the owner of a session decides. */
export interface SessionTerms {
  /** The code of the error in `lost`. */
  readonly code: "LEASE_LOST" | "LOCK_LOST";
  /** The words of that error after "Cannot ". */
  readonly action: string;
  /** Whether closing the client only stops the renewals. Otherwise the session is lost at once. */
  readonly outlivesClient?: boolean;
}

/** The key of a session. It is the session's own while it has this create revision. */
interface OwnKey {
  readonly key: Bytes;
  readonly createRevision: number;
  /** Whether other clients use the same key. On the lease of another client, the key then belongs to that client. */
  readonly isShared: boolean;
}

/** The default TTL of locks and registrations. Milliseconds. */
export const ttlMsDefault = 15_000;
/** A release gets the client's timeout, up to a third of the TTL, but at least this. Then the lease expires instead. */
const releaseMsMin = 2000;
/** How long a failed call waits for the release of its session, so that an outage does not delay an abort. Milliseconds. */
export const abandonMsMax = 500;
/** How long the report of a deleted key may wait to learn whether the lease has ended too. Milliseconds. */
const lookupMsMax = 100;

/** The open sessions of one client, and their dependencies. */
export class LeaseSessions {
  readonly open = new Set<LeaseSession>();
  readonly clock: ClientClock;
  private readonly stopping = new AbortController();
  private releasingAll: Promise<void> | null = null;
  /** Whether the client can no longer send requests. */
  isClosed = false;
  /**
   * Whether the running code is a callback that reacts to the closing of the client. Such a callback usually cleans up as
   * after any loss. Its own release or close must neither fail nor interrupt the releases of the client.
   */
  isReportingClose = false;

  /** `timeoutMs` is the default timeout of the client. */
  constructor(
    readonly client: SessionClient,
    readonly platform: Platform,
    readonly timeoutMs: number,
    readonly router: ConnectionState & TurnRouter,
  ) {
    this.clock = platform.clock;
  }

  /** Aborted when the client begins to close. No session starts after that. */
  get closing(): AbortSignal {
    return this.stopping.signal;
  }

  /** Starts a session on a new lease. */
  grant(ttlMs: number, terms: SessionTerms, options: CallOptions): Promise<LeaseSession> {
    return this.start(grantOperation(ttlMs), terms, options);
  }

  /** Starts a session on the lease that `operation` grants or renews. */
  async start(
    operation: ReturnType<typeof grantOperation>,
    terms: SessionTerms,
    options: CallOptions,
  ): Promise<LeaseSession> {
    const throwIfClosing = (): void => {
      if (this.closing.aborted) throw outcomeError(closedError(operation.operationName));
    };
    throwIfClosing();
    const sentAt = this.clock.now();
    const pin = HistoryPin.of(options) ?? new HistoryPin();
    const lease = await this.client.run(operation, pin.add(options));
    throwIfClosing();
    return new LeaseSession(this, terms, { lease, sentAt, pin });
  }

  /** Releases every session. Rejects with the first failure, after all releases have ended. */
  releaseAll(): Promise<void> {
    if (this.isClosed) return Promise.resolve();
    if (this.releasingAll !== null) return this.releasingAll;
    const sessions = [...this.open];
    this.releasingAll = Promise.resolve().then(async () => {
      const releases = sessions.map((session) => session.release());
      await Promise.allSettled(releases);
      await Promise.all(releases);
    });
    this.stopping.abort();
    // The owner of a session may still be working.
    for (const session of sessions) this.notify(() => session.lose({ problem: "the client was closed" }));
    return this.releasingAll;
  }

  /** Ends every session without a request. */
  close(): void {
    this.isClosed = true;
    this.stopping.abort();
    for (const session of [...this.open]) this.notify(() => session.onClientClosed());
  }

  /** Runs code that calls back the program. See {@link isReportingClose}. */
  notify(callback: () => void): void {
    this.isReportingClose = this.closing.aborted;
    try {
      callback();
    } finally {
      this.isReportingClose = false;
    }
  }
}

export class LeaseSession {
  readonly lease: GrantedLease;
  readonly validity: LeaseValidity;
  /** Add it to every call: after a restore, the lease id and the key may belong to another client. */
  readonly pin: HistoryPin;
  onRenewed: () => void = () => undefined;
  ownKey: OwnKey | null = null;
  private readonly loss = new AbortController();
  private readonly end = new AbortController();
  private readonly keepAlive: KeepAlive;
  /** Cancels the one step that may follow the end: a late report of the loss, or a release. */
  private cancelTimer: (() => void) | null = null;
  private releasing: Promise<void> | null = null;

  /** `sentAt`: when the request was sent that granted or renewed the lease. */
  constructor(
    readonly sessions: LeaseSessions,
    private readonly terms: SessionTerms,
    { lease, sentAt, pin }: { readonly lease: GrantedLease; readonly sentAt: number; readonly pin: HistoryPin },
  ) {
    this.lease = lease;
    this.pin = pin;
    this.validity = new LeaseValidity({ ttlMs: lease.ttlMs, sentAt });
    this.keepAlive = new KeepAlive({
      validity: this.validity,
      timers: sessions.clock,
      renew: (timeoutMs) => sessions.client.run(renewOperation(lease.id), pin.add({ timeoutMs })),
      onRenewed: () => this.onRenewed(),
      onLost: (loss) => this.onLost(loss),
    });
    sessions.open.add(this);
  }

  /** Aborted when the session ends in any way but a release, which programs must not mistake for a failure. */
  get lost(): AbortSignal {
    return this.loss.signal;
  }

  /** Aborted when the renewals end, also by a release. */
  get ended(): AbortSignal {
    return this.end.signal;
  }

  /** Throws the reason of {@link lost}, even if the timer that reports the loss is late. */
  check(): void {
    this.keepAlive.check();
    this.lost.throwIfAborted();
  }

  /** Ends the session as lost, unless it has ended already. */
  lose(loss: Loss): void {
    this.keepAlive.lose(loss);
  }

  /** Ends the renewals and leaves the lease to expire. The loss is reported when the lease can no longer be relied on. */
  stop(): void {
    if (this.ended.aborted) return;
    const report = (): void => this.loss.abort(this.errorOf({ problem: "its renewals were stopped" }));
    this.cancelTimer = this.sessions.clock.at(this.validity.lostAt, report, { unref: true });
    this.keepAlive.stop();
    this.sessions.open.delete(this);
    this.end.abort();
  }

  onClientClosed(): void {
    if (this.terms.outlivesClient === true) return this.stop();
    this.cancelTimer?.();
    this.lose({ problem: "the client was closed" });
  }

  /**
   * Passes the state of `key` to `onState`, now and after each change, until the session ends. A failure of the watch or
   * of `onState` goes to `onError`, and the key is then read again.
   */
  async watchKey(
    key: Bytes,
    onState: (item: KeyValue | null) => Promise<void>,
    onError?: (error: ProaError) => void,
  ): Promise<void> {
    const { client, clock } = this.sessions;
    while (!this.ended.aborted) {
      try {
        const changes = client.watch({ key }, withStart(this.pin.add({ initial: true, signal: this.ended }), null));
        let item: KeyValue | null = null;
        for await (const { events, initial } of changes) {
          for (const { now } of events) item = now;
          if (initial !== true) await onState(item);
        }
      } catch (error) {
        if (this.end.signal.aborted) return;
        if (!(error instanceof ProaError)) throw error;
        if (!this.keepAlive.loseIfEnded(error)) onError?.(error);
        await pause(clock, retryDelayMs(error), { closing: this.ended });
      }
    }
  }

  /** What happened to the key of this session, given a state in which the key is no longer on the lease. */
  async lossOfKey(item: KeyValue | null): Promise<Loss> {
    const loss = (problem: string, reason?: ErrorReason): Loss => ({ problem, reason, isCertain: true });
    if (item !== null && item.createRevision === this.ownKey?.createRevision)
      return loss("its key was detached from its lease", "key_detached");
    const query = leaseQueryOperation({ id: this.lease.id, start: new Uint8Array(), limit: 1 });
    const found = await this.sessions.client.run(query, this.pin.add({ timeoutMs: lookupMsMax })).catch(nullIfFailed);
    return found?.lease === null ? loss("its lease has ended") : loss("its key was deleted", "key_deleted");
  }

  /** The error that reports `loss`, with the facts of the failed request. */
  errorOf({ problem, cause, reason = cause?.reason }: Loss): ProaError {
    const { code, action } = this.terms;
    const { attempts = [], hint } = cause?.detail ?? {};
    const detail = { applied: "unknown", reason, attempts, tried: [], cause } as const;
    return new ProaError(code, { action, problem }, { ...detail, ...(cause?.exit === 8 && { hint }) });
  }

  /** Revokes the lease once, within a time that suits its TTL. */
  release(): Promise<void> {
    const usualMs = Math.min(this.lease.ttlMs / 3, this.sessions.timeoutMs);
    this.releasing ??= this.remove({ timeoutMs: Math.max(releaseMsMin, this.lost.aborted ? 0 : usualMs) });
    this.endRenewals();
    return this.releasing;
  }

  /** Releases the session of a call that has failed. In an outage, it tries again until the lease expires. */
  abandon(): Promise<void> {
    const released = this.release().catch((error: unknown) => {
      if (isPassing(error)) this.abandonLater(retryDelayMs(error));
      return nullIfFailed(error);
    });
    return pause(this.sessions.clock, abandonMsMax, { until: released });
  }

  /** The timer keeps no program running. */
  private abandonLater(delayMs: number): void {
    const { clock, closing } = this.sessions;
    const retry = (): void => {
      if (closing.aborted) return;
      this.releasing = null;
      void this.abandon();
    };
    this.cancelTimer?.();
    if (!closing.aborted && clock.now() < this.validity.expiresAt)
      this.cancelTimer = clock.at(clock.now() + delayMs, retry, { unref: true });
  }

  /** Ends the session, and removes its lease and its key. Also succeeds if they are gone. */
  revoke(options: CallOptions): Promise<void> {
    const removal = this.remove(options);
    this.endRenewals();
    return removal;
  }

  /** Call it after the removal has begun, because a listener of {@link ended} may release or close again. */
  private endRenewals(): void {
    this.cancelTimer?.();
    this.keepAlive.stop();
    this.end.abort(this.lost.reason);
  }

  private async remove(options: CallOptions): Promise<void> {
    if (this.sessions.isClosed && this.sessions.isReportingClose) return; // the lease expires, as `close` promises
    this.sessions.open.add(this); // a close with release also waits for the release of a lost session
    try {
      const deleted = await this.revokeLease(this.pin.add(options));
      if (deleted !== 1 || this.lost.aborted) await this.deleteDetachedKey(this.pin.add(options));
    } catch (error) {
      if (!isOtherHistory(error)) throw error;
      await this.revokeRestoredLease(this.pin.successor().add(options)).catch((cause: unknown) => {
        if (!isOtherCluster(cause)) throw cause;
      });
    } finally {
      this.sessions.open.delete(this);
    }
  }

  private onLost(loss: Loss): void {
    const { clock, open, router, closing } = this.sessions;
    if (loss.isCertain === true) this.validity.endEarly(clock.now());
    // A detached key never expires, and the program may not release a lock that it has lost.
    if (loss.reason === "key_detached") this.cancelTimer = clock.at(this.validity.expiresAt, () => void this.abandon());
    else open.delete(this);
    const outage = loss.isCertain === true || closing.aborted ? null : router.outageError("renew the lease");
    // A renewal that still searches for a node has not reported the denials so far.
    const denial = loss.cause === undefined && outage !== null ? denialIn(outage) : undefined;
    const problem = denial === undefined ? loss.problem : `${loss.problem} (${denial})`;
    const error = this.errorOf({ ...loss, problem, cause: loss.cause ?? outage ?? undefined });
    this.loss.abort(error);
    this.end.abort(error);
  }

  /** Returns the number of deleted keys. */
  private async revokeLease(options: CallOptions): Promise<number> {
    try {
      return (await this.sessions.client.run(revokeOperation(this.lease.id), options)).changed;
    } catch (error) {
      if (error instanceof ProaError && error.code === "LEASE_NOT_FOUND") return 0;
      throw error;
    }
  }

  private async deleteDetachedKey(options: CallOptions): Promise<void> {
    if (this.ownKey === null) return;
    const { key, createRevision, isShared } = this.ownKey;
    const isOwn = [{ key, createRevision }, ...(isShared ? [{ key, lease: 0 }] : [])];
    await this.sessions.client
      .run(txnOperation({ if: isOwn, then: [{ delete: key }] }), options)
      .catch((error: unknown) => {
        // The usual case is a session that has expired with its key because its permission was withdrawn.
        if (!(error instanceof ProaError) || error.code !== "FORBIDDEN") throw error;
      });
  }

  /** A restored copy of the key would stay for a TTL. Unless revisions were skipped, it may be another client's. */
  private async revokeRestoredLease(options: CallOptions): Promise<void> {
    if (this.ownKey === null) return;
    const { key, createRevision: token } = this.ownKey;
    const query = { ...options, limit: 1, keysOnly: true };
    const { items, revision } = await this.sessions.client.range({ prefix: key }, query);
    const isCopy = items.some(({ lease, createRevision }) => lease === this.lease.id && createRevision === token);
    // The numbers of an epoch are never issued again, however soon the next epoch begins.
    const isFenced = epochOf(token) > 0 || revision >= token + defaultRevisionBump;
    if (isCopy && isFenced) await this.revokeLease(options);
  }
}

/** Whether `error` reports an outage or a compaction, after which another attempt may succeed. */
export function isPassing(error: unknown): boolean {
  const isHistoryMissing = error instanceof ProaError && error.code === "COMPACTED";
  return isTransient(error) || isHistoryMissing || error instanceof UnknownOutcomeError;
}

/** The pause before a session repeats a failed step. Other errors, such as a denial, last until an operator acts. */
export function retryDelayMs(error: unknown): number {
  return isPassing(error) ? 200 : 5000;
}

/**
 * For `await using`. A release that fails in an outage would hide the error of the block behind a `SuppressedError`, and
 * the lease expires anyway.
 */
export function ignoreOutage(error: unknown): void {
  if (!isPassing(error)) throw error;
}

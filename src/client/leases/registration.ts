/** A key that exists while its client runs, and that the client puts again whenever the key is lost. */
import { ProaError } from "../../lib/errors.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { anySignal } from "../../lib/async/signals.ts";
import { pause } from "../../lib/async/sleep.ts";
import type { CallOptions } from "../calls.ts";
import { bytesOf, type Bytes, type KeyValue } from "../keys/key_value.ts";
import { NotAppliedError } from "../outcomes.ts";
import {
  ignoreOutage,
  isPassing,
  type LeaseSession,
  retryDelayMs,
  type LeaseSessions,
  ttlMsDefault,
} from "./session.ts";
import { WaitLimit } from "./wait_limit.ts";
import { hideFields } from "../../lib/hidden_fields.ts";

/** The options of `register`. `timeoutMs` and `signal` apply to the call, and do not end the registration. */
export interface RegisterOptions extends CallOptions {
  /** How long the key outlives a client that vanishes, in milliseconds: at least 1000. Default: 15,000. */
  readonly ttlMs?: number | undefined;
  /** Called with the cause when the key is lost or cannot be put again, and with null when the key is back. */
  readonly onChange?: ((error: ProaError | null) => void) | undefined;
}

interface Request {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly grant: (options: CallOptions) => Promise<LeaseSession>;
  readonly onChange: RegisterOptions["onChange"];
}

/** Resolves once the key exists. Replaces the key of any earlier registration, whose process may have crashed. */
export async function register(
  entry: { readonly key: Bytes; readonly value: Bytes },
  options: RegisterOptions,
  sessions: LeaseSessions,
): Promise<Registration> {
  const { ttlMs = ttlMsDefault, timeoutMs = sessions.timeoutMs, signal, onChange } = options;
  const key = new Uint8Array(bytesOf(entry.key));
  const value = new Uint8Array(bytesOf(entry.value, "value"));
  const terms = { code: "LEASE_LOST", action: `keep ${displayKey(key)} registered` } as const;
  const grant = (limits: CallOptions): Promise<LeaseSession> => sessions.grant(ttlMs, terms, limits);
  const limit = new WaitLimit({ timeoutMs, signal }, sessions);
  let session: LeaseSession | null = null;
  try {
    session = await grant(limit.call);
    for (let stored: KeyValue | null = null; ;) {
      const put = session.pin.add({ ...limit.call, ...conditionOn(stored), lease: session.lease.id });
      if ((await sessions.client.put(key, value, put)).ok) break;
      stored = await sessions.client.get(key, session.pin.add({ ...limit.call, consistency: "linearizable" }));
      if (stored?.lease === 0) throw permanentKeyError(key);
    }
    if (sessions.closing.aborted) session.check();
    return new Registration({ key, value, grant, onChange }, session, sessions);
  } catch (error) {
    await session?.abandon();
    throw limit.reasonFor(error, `register ${displayKey(key)}`);
  }
}

function conditionOn(item: KeyValue | null): { readonly ifAbsent: true } | { readonly ifRevision: number } {
  return item === null ? { ifAbsent: true } : { ifRevision: item.modRevision };
}

function permanentKeyError(key: Uint8Array): NotAppliedError {
  const problem = "the key is stored without a lease, and the end of the registration would delete it";
  return new NotAppliedError("PRECONDITION_FAILED", `Cannot register ${displayKey(key)}: ${problem}`, {
    hint: "register another key, or delete this key first",
  });
}

/**
 * A registered key. While a newer registration has the key, this one reports the reason `key_taken`, and takes the key
 * back when it disappears or has no lease. A denial or an unrelated cluster is reported once, and retried every 5 s.
 */
export class Registration {
  private readonly releasing = new AbortController();
  /** The last session that put the key. Its lease may still have the key after the session was lost. */
  private writer: LeaseSession;
  /** The last session that tried to put the key. Its response may have been lost. */
  private candidate: LeaseSession | null = null;
  private failure: ProaError | null = null;

  /** Programs call `client.register`. */
  constructor(
    private readonly request: Request,
    private session: LeaseSession,
    private readonly sessions: LeaseSessions,
  ) {
    this.writer = session;
    hideFields(this);
    void this.maintain();
  }

  /** The last argument of `onChange`: why the key is not registered, or null if it is. */
  get error(): ProaError | null {
    return this.failure;
  }

  /** Removes the key, unless another client has it. Idempotent. Rejects if the cluster does not respond. */
  release(): Promise<void>;
  async release(options?: unknown): Promise<void> {
    this.sessions.client.checkOptions("plainWrite", options, "release");
    this.releasing.abort();
    await Promise.all([this.session.release(), this.writer.release()]);
  }

  /** Calls {@link release} at the end of an `await using` block, and ignores an outage. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release().catch(ignoreOutage);
  }

  private async maintain(): Promise<void> {
    const { signal, unlink } = anySignal(this.releasing.signal, this.sessions.closing);
    const onError = (error: ProaError): void => {
      if (!isPassing(error)) this.report(error);
    };
    for (;;) {
      await this.session.watchKey(this.request.key, (item) => this.restore(item), onError);
      const loss: unknown = this.session.lost.reason;
      if (loss instanceof ProaError && this.failure === null) this.report(loss);
      if (this.isStopped()) return unlink();
      try {
        this.session = await this.request.grant(this.session.pin.successor().add({ signal }));
        if (this.isStopped()) await this.session.abandon();
      } catch (error) {
        if (error instanceof ProaError) onError(error);
        else if (!this.isStopped()) throw error;
        await pause(this.sessions.clock, retryDelayMs(error), { closing: signal });
      }
    }
  }

  private isStopped(): boolean {
    return this.releasing.signal.aborted || this.sessions.closing.aborted;
  }

  /** Puts the key again unless `item` is the registered state or belongs to another client. */
  private async restore(item: KeyValue | null): Promise<void> {
    if (this.candidate !== null && item?.lease === this.candidate.lease.id) this.writer = this.candidate;
    const { session, writer } = this;
    const { key, value } = this.request;
    if (item?.lease === session.lease.id) {
      session.ownKey = { key, createRevision: item.createRevision, isShared: true };
      if (item.value.length === value.length && item.value.every((byte, at) => byte === value[at]))
        return this.report(null);
    } else if (item !== null && item.lease !== 0 && item.lease !== writer.lease.id) {
      session.ownKey = writer.ownKey = null;
      return this.report(session.errorOf({ problem: "another client has taken the key", reason: "key_taken" }));
    } else if (this.failure === null) this.report(session.errorOf(await session.lossOfKey(item)));
    // The condition lets only one of several clients that stand by take the key.
    const options = session.pin.add({ ...conditionOn(item), lease: session.lease.id, signal: session.ended });
    this.candidate = session;
    if ((await this.sessions.client.put(key, value, options)).ok) this.writer = session;
  }

  private report(error: ProaError | null): void {
    const isKnown = error?.code === this.failure?.code && error?.reason === this.failure?.reason;
    if (isKnown || this.releasing.signal.aborted) return;
    this.failure = error;
    // An exception of the program must not end the registration.
    queueMicrotask(() => {
      if (!this.releasing.signal.aborted) this.sessions.notify(() => this.request.onChange?.(error));
    });
  }
}

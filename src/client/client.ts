/** The client library's main class. It finds the leader, reconnects, and retries calls by the rules of retry.ts. */
import { ProaError } from "../lib/errors.ts";
import { ClientFiles } from "../net/tls/client_files.ts";
import { leaseError, readGrantedLease, type KeyRange } from "../wire/mod.ts";
import type { TlsPaths } from "../net/tls/credentials.ts";
import type {
  CallOptions,
  Condition,
  ConditionFailed,
  ConnectOptions,
  DeleteResult,
  LeaseOptions,
  HistoryOptions,
  MessageOptions,
  RangeHistoryOptions,
  RangeOptions,
  ReadOptions,
  RepeatOptions,
  SizeOptions,
  WatchOptions,
  WatchSelection,
  WriteResult,
} from "./calls.ts";
import { type Authentication, authorizationOf } from "./credentials.ts";
import { defaultEndpoints, hasSecureScheme } from "../api/endpoints.ts";
import { bytesOf, type Bytes, type KeyValue } from "./keys/key_value.ts";
import {
  conditionFailureOf,
  deleteOperation,
  deleteRangeOperation,
  deleteResultOf,
  getOperation,
  putOperation,
  rangeOperation,
  type HistoryPage,
  type RangePage,
} from "./keys/operations.ts";
import {
  type PrefixOptions,
  rangeOf,
  rangeToDelete,
  rangeToWatch,
  rejectMisplacedSelection,
  type Selection,
} from "./keys/selection.ts";
import { type RangeHistoryPage, readHistory } from "./keys/history.ts";
import { searchPage } from "./keys/search.ts";
import { momentOf } from "./keys/times.ts";
import { checkMisplacedOptions, txnOperation, type Txn, type TxnOutcome } from "./keys/txn.ts";
import { ClientLeases } from "./leases/leases.ts";
import { acquireLock, type Lock, lockKeyPrefix, type LockOptions, tryLock } from "./leases/lock.ts";
import { register, type RegisterOptions, type Registration } from "./leases/registration.ts";
import { ignoreOutage, LeaseSessions } from "./leases/session.ts";
import { lockPrefix, locksOf, type LockState } from "./leases/lock_entries.ts";
import { type LocksOptions, readLockKeys } from "./leases/lock_listing.ts";
import { type OncePerJob, type OncePerOptions, type OncePerResult, runOncePer } from "./once_per.ts";
import type { Operation } from "./operation.ts";
import { invalidCall, NotAppliedError, outcomeError } from "./outcomes.ts";
import { CallPipeline } from "./rpc/pipeline.ts";
import { EndpointRouter, type ClientClock } from "./rpc/router.ts";
import { plainHttp, type Security } from "./security.ts";
import { watchWithInitialState } from "./watch/initial_state.ts";
import { type MirroredState, mirrorNewest } from "./watch/mirror.ts";
import { type WaitCondition, waitFor, type WaitResult } from "./watch/wait_for.ts";
import { SharedPolls } from "./watch/shared_polls.ts";
import { stoppable } from "./watch/stoppable.ts";
import { startOf, WatchStarts } from "./watch/watch_starts.ts";
import { watchRange, type WatchedRevision } from "./watch/watch.ts";
import {
  checkedLimit,
  checkedRevision,
  checkedSpace,
  checkedTimeout,
  endpointOf,
  leaseFieldsOf,
  revisionOf,
  wrongType,
} from "./arguments.ts";
import { addKeeper, type OptionCheck, optionCheckOf } from "./options.ts";
import { runAnnotated } from "./annotations.ts";
import { underRequestId } from "./repeats.ts";
import {
  type ApplyConflict,
  applyObject,
  type ApplyOptions,
  type ApplyResult,
  type HotfixOptions,
} from "./apply/from_object.ts";
import { Updater } from "./keys/update.ts";
import { Election } from "./leases/election.ts";
import { type Schema, textCodec } from "./views/codec.ts";
import { type Update, View } from "./views/view.ts";
import {
  type Deployment,
  deploymentsIn,
  rollBack,
  type RollbackOptions,
  type RollbackResult,
} from "./apply/deployment_calls.ts";
import { Admin, runOverHttp } from "./admin.ts";
import { ClusterChoice } from "./cluster_choice.ts";
import { HttpClient, type HttpClientOptions } from "./http/client.ts";
import { revisionAt } from "./http/kv_requests.ts";
import { type Platform, randomHex } from "../runtime/platform.ts";
import { backupSpaceOf } from "./inherited_space.ts";
import { HistoryPin } from "./history_pin.ts";
import { pageSize } from "../lib/simulation.ts";
import { TimeBudget } from "../lib/async/time_budget.ts";
import { throwIfAborted } from "../lib/async/sleep.ts";
import { pageKeysMax, pagesOf } from "../lib/async/pages.ts";
import { onAbort } from "../lib/async/signals.ts";
import type { ContextKeeper } from "./context/keeper.ts";
import { hideFields } from "../lib/hidden_fields.ts";
import { rangeOfKey } from "../lib/bytes/key_order.ts";

const timeoutMsDefault = 5000;
/** An empty range. */
const emptyRange = { start: Uint8Array.of(0), end: Uint8Array.of(0) };

/**
 * A connection to a cluster. Any number of calls may be in flight, and calls made in the same tick are batched.
 * Concurrent calls take effect in any order. A call made after another has completed takes effect after it.
 */
export class Client {
  /** Grants, renews and revokes leases. */
  readonly lease: ClientLeases;
  /** Manages members, spaces, users, roles, settings and backups. */
  readonly admin: Admin;
  /** @internal */
  readonly checkOptions: OptionCheck;
  /** The name of the space. @internal */
  readonly space: string;
  private readonly timeoutMs: number;
  private readonly clock: ClientClock;
  private readonly sessions: LeaseSessions;
  private readonly closing = new AbortController();
  protected readonly router: EndpointRouter;
  private readonly polls: SharedPolls;
  private readonly starts: WatchStarts;
  private readonly pipeline: CallPipeline;
  private readonly updater: Updater;
  private readonly root: View<string>;
  /** Null once a call has ended. A script may exit right after its first call, which must not cut a renewal short. */
  private firstCallKeeper: ContextKeeper | null;
  private readonly httpOptions: Omit<HttpClientOptions, "deadline"> & { readonly platform: Platform };

  /** Use `connect`, which supplies the platform. Throws a `NotAppliedError` for a malformed endpoint. */
  constructor(options: ConnectOptions, platform: Platform, choice?: ClusterChoice, authentication?: Authentication) {
    const { clock } = platform;
    this.checkOptions = optionCheckOf(options);
    this.checkOptions("connect", options);
    if (options.tls !== undefined) this.checkOptions("tls", options.tls);
    const { endpoints = defaultEndpoints, timeoutMs = timeoutMsDefault, repeatUnknown = true } = options;
    const addresses = endpoints.map((text) => endpointOf(text));
    if (addresses.length === 0) throw invalidCall("Cannot connect: there is no endpoint");
    this.timeoutMs = checkedTimeout(timeoutMs);
    this.clock = clock;
    this.space = options.space ?? "default";
    const { authorization, security, clusterId, keeper } = authentication ?? authenticationOf(options, endpoints);
    const clusters = choice ?? new ClusterChoice(addresses);
    const target = {
      platform,
      endpoints: addresses,
      security,
      authorization,
      clusterId,
      keeper,
      clusters,
      space: checkedSpace(options.space),
      closing: this.closing.signal,
    };
    this.httpOptions = {
      ...target,
      onServed: (http, endpoint) => this.router.learnFrom(http, endpoint),
    };
    this.router = new EndpointRouter({ ...target, clock, onConnectionChange: options.onConnectionChange });
    this.sessions = new LeaseSessions(this, platform, this.timeoutMs, this.router);
    this.lease = new ClientLeases(this.sessions);
    this.polls = new SharedPolls(this.router, this.closing.signal);
    const backup = { space: backupSpaceOf(options) };
    const clientFor = (limits: CallOptions, purpose?: "backup"): HttpClient =>
      this.httpClient(limits, purpose === "backup" ? backup : {});
    this.admin = new Admin(clientFor, this.closing.signal, platform, this.checkOptions);
    this.starts = new WatchStarts(this, clock);
    this.pipeline = new CallPipeline({
      gate: this.starts,
      router: this.router,
      clock,
      session: repeatUnknown ? randomHex(platform, 10) : null,
    });
    this.updater = new Updater(this, platform, this.timeoutMs, this.closing.signal, this.router);
    this.root = new View({ store: this, updater: this.updater, clock, closing: this.closing.signal }, "", textCodec);
    this.firstCallKeeper = keeper ?? null;
    const unsubscribe = keeper?.subscribe(() => this.router.onContextChange(keeper.endpoints));
    if (unsubscribe !== undefined) onAbort(this.closing.signal, unsubscribe);
    hideFields(this, ["lease", "admin"]);
  }

  /** Writes a value. Resolves once a majority has it on disk and it is applied. */
  put(
    key: Bytes,
    value: Bytes,
    options?: CallOptions & LeaseOptions & SizeOptions & RepeatOptions & MessageOptions,
  ): Promise<WriteResult>;
  put(
    key: Bytes,
    value: Bytes,
    options: CallOptions & LeaseOptions & SizeOptions & RepeatOptions & MessageOptions & Condition,
  ): Promise<WriteResult | ConditionFailed>;
  async put(
    key: Bytes,
    value: Bytes,
    options: CallOptions & LeaseOptions & SizeOptions & RepeatOptions & MessageOptions & Partial<Condition> = {},
  ): Promise<WriteResult | ConditionFailed> {
    this.checkOptions("put", options);
    const ifRevision = revisionOf(options);
    const plain = { key: bytesOf(key), value: bytesOf(value, "value"), ifRevision };
    const hasLease = options.lease !== undefined || options.ttlMs !== undefined;
    const command = hasLease ? { ...plain, ...leaseFieldsOf(options) } : plain;
    const result = await runAnnotated(this, underRequestId(putOperation(command, options), options), options);
    const missing = leaseError("put", result);
    if (missing !== null) throw outcomeError(missing);
    const failed = conditionFailureOf(result);
    if (failed !== null) return failed;
    const { revision } = result;
    return options.ttlMs === undefined
      ? { ok: true, revision }
      : { ok: true, revision, lease: readGrantedLease(result).id };
  }

  /** Reads a key. Returns null if the key does not exist. */
  async get(key: Bytes, options: ReadOptions = {}): Promise<KeyValue | null> {
    this.checkOptions("get", options);
    if (options.at !== undefined) return this.get(key, await this.pinned(options, rangeOfKey(bytesOf(key))));
    const { consistency = "linearizable", revision } = options;
    return await this.run(getOperation(bytesOf(key), { consistency, revision: checkedRevision(revision) }), options);
  }

  /** Deletes a key. If the key does not exist, nothing changes and `deleted` is 0. */
  delete(key: Bytes, options?: CallOptions & RepeatOptions & MessageOptions): Promise<DeleteResult>;
  delete(
    key: Bytes,
    options: CallOptions & RepeatOptions & MessageOptions & { readonly ifRevision: number },
  ): Promise<DeleteResult | ConditionFailed>;
  async delete(
    key: Bytes,
    options: CallOptions & RepeatOptions & MessageOptions & { readonly ifRevision?: number } = {},
  ): Promise<DeleteResult | ConditionFailed> {
    this.checkOptions("delete", options);
    const ifRevision = revisionOf(options);
    const result = await runAnnotated(
      this,
      underRequestId(deleteOperation({ key: bytesOf(key), ifRevision }), options),
      options,
    );
    return conditionFailureOf(result) ?? deleteResultOf(result);
  }

  /**
   * Deletes all keys of a range in one revision. An undefined or unknown field and an empty `end` are rejected; omit a
   * bound to leave the range open.
   */
  async deleteRange(
    selection: Selection,
    options: CallOptions & RepeatOptions & MessageOptions & PrefixOptions = {},
  ): Promise<DeleteResult> {
    this.checkOptions("deleteRange", options);
    const range = rangeToDelete(selection, options);
    rejectMisplacedSelection(selection, options);
    return deleteResultOf(await runAnnotated(this, underRequestId(deleteRangeOperation(range), options), options));
  }

  /** Runs `then` if all conditions in `if` hold, otherwise `else`, atomically and in one revision. */
  async txn(
    txn: Txn,
    options: CallOptions & SizeOptions & RepeatOptions & MessageOptions & PrefixOptions = {},
  ): Promise<TxnOutcome> {
    this.checkOptions("txn", options);
    const operation = txnOperation(txn, options);
    checkMisplacedOptions(txn, this.checkOptions);
    return runAnnotated(this, underRequestId(operation, options), options);
  }

  /**
   * Makes the keys under `prefix` equal to `values` in one revision, or changes nothing. Nested names are joined by `/`.
   * Strings and bytes are stored as they are, null is skipped, and other values are stored as JSON. Locks and keys with a
   * lease are never deleted. `timeoutMs` applies to each request. Rejects with TOO_LARGE above 10,000 changes or 7.5 MiB, and
   * with PRECONDITION_FAILED if it would take back a hotfix, delete most keys, or write a key that is stored with a lease.
   */
  apply(
    prefix: string,
    values: object,
    options?: ApplyOptions & { ifRevision?: never; failOnHotfix?: false },
  ): Promise<ApplyResult>;
  apply(prefix: string, values: object, options: ApplyOptions & HotfixOptions): Promise<ApplyResult | ApplyConflict>;
  apply(prefix: string, values: object, options: ApplyOptions = {}): Promise<ApplyResult | ApplyConflict> {
    return applyObject({ client: this, clock: this.clock }, prefix, values, options);
  }

  /** The kept deployments of every prefix that contains `prefix` or lies within it, newest first. Each is an apply that has written. */
  deployments(prefix: string, options: CallOptions = {}): Promise<readonly Deployment[]> {
    return deploymentsIn(this, prefix, options);
  }

  /**
   * Restores the keys and types of an earlier deployment of `prefix` in one revision, or changes nothing. Each call goes one
   * deployment further back, unless `deployment` names one. To the next apply, the restored keys are hotfixes. Rejects with
   * NOT_FOUND if the deployment is not kept, and with PRECONDITION_FAILED if it would take back a hotfix.
   */
  rollback(prefix: string, options: RollbackOptions = {}): Promise<RollbackResult> {
    return rollBack({ client: this, clock: this.clock }, prefix, options);
  }

  /** Reads one page of a key's retained versions, newest first. */
  history(key: Bytes, options?: HistoryOptions): Promise<HistoryPage>;
  /** Reads one page of the changes of a range, newest first and by revision, with their times, authors and messages. */
  history(selection: WatchSelection, options?: RangeHistoryOptions): Promise<RangeHistoryPage>;
  history(selected: Bytes | WatchSelection, options = {}): Promise<HistoryPage | RangeHistoryPage> {
    const { platform } = this.httpOptions;
    const ports = {
      checkOptions: this.checkOptions,
      run: this.run.bind(this),
      overHttp: this.overHttp.bind(this),
      wallTime: () => platform.wallTime(),
    };
    return readHistory(ports, selected, options);
  }

  /** Reads one page of a range, with keys in byte order. */
  async range(selection: Selection, options: RangeOptions = {}): Promise<RangePage> {
    this.checkOptions("range", options);
    if (options.at !== undefined) return this.range(selection, await this.pinned(options, rangeOf(selection)));
    const { keysOnly = false, consistency = "linearizable" } = options;
    const revision = checkedRevision(options.revision);
    const query = { ...rangeOf(selection), limit: checkedLimit(options.limit), keysOnly, revision };
    if (options.search === undefined) return this.run(rangeOperation(query, consistency), options);
    const search = bytesOf(options.search, "search");
    return this.overHttp(options, (http) => searchPage(http, { ...query, search, consistency }));
  }

  /** All items of a range as they were at one revision, read page by page. `timeoutMs` applies to each page. */
  async *scan(selection: Selection, options: RangeOptions = {}): AsyncGenerator<KeyValue, void, void> {
    this.checkOptions("range", options, "scan");
    const { start, end } = rangeOf(selection);
    const { timeoutMs, signal, consistency, keysOnly, search, limit = pageSize(pageKeysMax) } = options;
    const { revision } = options.at === undefined ? options : await this.pinned(options, { start, end });
    const pin = HistoryPin.of(options) ?? new HistoryPin();
    const pages = pagesOf({ start, revision }, (page) => {
      const read = { timeoutMs, signal, consistency, keysOnly, search, limit, revision: page.revision ?? undefined };
      return this.range({ start: page.start, ...(end && { end }) }, pin.add(read));
    });
    for await (const page of pages) {
      const budget = new TimeBudget(this.clock);
      for (const item of page.items) {
        if (budget.isSpent()) await budget.pause(this.clock);
        throwIfAborted(signal);
        yield item;
      }
    }
  }

  /**
   * Yields the changes of a key or a range by revision, exactly once and in order. The watch starts at `from`, or else
   * at this call, before any later write of this client. With `initial`, the existing keys come first.
   * The watch resumes after lost connections and leader changes.
   * Throws the reason of `signal`, COMPACTED if needed changes were compacted or the cluster was restored, or
   * FUTURE_REVISION if the store never reached `from`. Leaving the loop cancels the watch.
   */
  watch(selection: WatchSelection, options: WatchOptions = {}): AsyncGenerator<WatchedRevision, void, void> {
    this.checkOptions("watch", options);
    const range = rangeToWatch(selection);
    const { previous = false, only = null, progress = false } = options;
    const from = checkedRevision(options.from);
    const isInitial = options.initial === true;
    if (isInitial && from !== null) throw invalidCall("Cannot watch: from and initial are mutually exclusive");
    const { router, polls, clock, starts } = this;
    const closing = this.closing.signal;
    const pin = HistoryPin.of(options) ?? new HistoryPin();
    return stoppable({ signal: options.signal, closing, clock }, (signal) => {
      const newest = (): Promise<number> => this.revision(new HistoryPin().add({ signal })); // of any history
      const request = { ...range, previous, only, progress, newest, pin, signal, closing };
      const changes = (after: Promise<number> | number): AsyncGenerator<WatchedRevision, void, void> =>
        watchRange({ ...request, after }, { router, polls, clock });
      if (from !== null) return changes(from - 1);
      if (!isInitial) return changes(starts.open({ ...options, signal }, pin).revision);
      const given = startOf(options);
      const start = given === undefined ? starts.open({ signal }) : given;
      const startRevision = (revision: number): number => start?.settle(revision, pin) ?? revision;
      const read = (page: KeyRange, revision: number | null): Promise<RangePage> => {
        const query = { ...page, limit: pageSize(pageKeysMax), keysOnly: false, revision };
        return this.run(rangeOperation(query, "linearizable"), pin.add({ signal }));
      };
      const state = only === "delete" ? emptyRange : range; // existing keys are reported as puts
      return watchWithInitialState({ range: state, read, startRevision, changes, clock, signal, closing });
    });
  }

  /**
   * Yields the selected keys now and after changes. States that pass while the loop's body runs are skipped. Once the
   * first state is read, the loop outlasts outages, compaction and a restore. Throws DATA_FOREIGN if an unrelated
   * cluster replaces this one.
   */
  mirror(
    selection: WatchSelection,
    options: Pick<CallOptions, "signal"> = {},
  ): AsyncGenerator<MirroredState, void, void> {
    this.checkOptions("observe", options, "mirror");
    return mirrorNewest({ store: this, clock: this.clock, closing: this.closing.signal }, selection, options);
  }

  /**
   * Waits until `condition` holds, now or at any later revision. Outlasts outages, compaction and a restore. There is
   * no default timeout; at `timeoutMs`, rejects with WAIT_TIMEOUT.
   */
  async waitFor(condition: WaitCondition, options: CallOptions = {}): Promise<WaitResult> {
    this.checkOptions("waitFor", options);
    const limits = { signal: options.signal, timeoutMs: checkedTimeout(options.timeoutMs ?? Infinity) };
    const { clock, starts, router } = this;
    return waitFor({ store: this, clock, starts, router, closing: this.closing.signal }, condition, limits);
  }

  /**
   * Acquires the lock `name` in arrival order, and holds it until it is released or lost. See {@link Lock}, and
   * docs/guides/locks.md for the guarantees. Rejects with WAIT_TIMEOUT if `timeoutMs` expires.
   */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    this.checkOptions("lock", options);
    return acquireLock(name, options, this.sessions);
  }

  /** Like {@link lock}, but returns null instead of waiting for another holder. `timeoutMs` limits the requests. */
  async tryLock(name: string, options: LockOptions = {}): Promise<Lock | null> {
    this.checkOptions("tryLock", options, "lock");
    return tryLock(name, options, this.sessions);
  }

  /**
   * Puts a key on a lease that is renewed, and puts the key again whenever it is lost. Needs read and write permission.
   * Rejects with PRECONDITION_FAILED if the key is stored without a lease. See {@link Registration}.
   */
  async register(key: Bytes, value: Bytes, options: RegisterOptions = {}): Promise<Registration> {
    this.checkOptions("register", options);
    return register({ key, value }, options, this.sessions);
  }

  /**
   * Runs `job` under the lock `name`, unless a call has run it in the current period. Periods are multiples of `periodMs`
   * since 1970 on the cluster's clock. If `job` throws while the lock is held, a later call in the period runs it again.
   * The period stays claimed if the lock is lost or the process dies. `periodMs` must be whole seconds.
   */
  oncePer<T>(
    name: string,
    periodMs: number,
    job: OncePerJob<T>,
    options: OncePerOptions = {},
  ): Promise<OncePerResult<T>> {
    const overHttp = this.overHttp.bind(this);
    return runOncePer({ name, periodMs, options, client: this, sessions: this.sessions, overHttp }, job);
  }

  /** Lists the locks, semaphores and elections that are held, with their holders and waiters, sorted by name. */
  async locks(options: LocksOptions = {}): Promise<LockState[]> {
    this.checkOptions("locks", options);
    const prefix = options.name === undefined ? lockPrefix : lockKeyPrefix(options.name);
    return locksOf(await readLockKeys(this, prefix, options));
  }

  /** The leader election `name`. It shares its queue with the lock of that name. */
  election(name: string): Election {
    return new Election(this, name);
  }

  /** A view of the keys under `prefix`, with text values. */
  prefix(prefix: string): View<string> {
    return this.root.prefix(prefix);
  }

  /** A view of all keys with JSON values. `schema` validates every read and write. */
  json<Output = unknown, Input = Output>(schema?: Schema<Input, Output>): View<Output, Input> {
    return this.root.json(schema);
  }

  /** Changes a text value atomically: see {@link View.update}. */
  update(key: string, change: Update<string>, options?: CallOptions & MessageOptions): Promise<string | undefined> {
    return this.root.update(key, change, options);
  }

  /**
   * Adds to a 64-bit counter and returns the sum; pass a `bigint` for sums above 2^53. A missing key counts as 0. The key
   * keeps its lease, so create an expiring counter with `put`. Concurrent calls on one key share a write, unless they
   * have their own `timeoutMs`, `signal` or `requestId`. Each call gets its own sum, and watchers see only the last.
   */
  incr(key: Bytes, by?: number, options?: CallOptions & RepeatOptions): Promise<number>;
  incr(key: Bytes, by: bigint, options?: CallOptions & RepeatOptions): Promise<bigint>;
  async incr(key: Bytes, by: number | bigint = 1, options: CallOptions & RepeatOptions = {}): Promise<number | bigint> {
    if (typeof by !== "bigint" && !Number.isSafeInteger(by)) throw wrongType("increment", "an integer", by);
    return this.updater.add(bytesOf(key), { by }, options);
  }

  /** Returns the store's current revision, or its revision at the time `at`, by a linearizable read. */
  async revision(options: CallOptions & Pick<ReadOptions, "at"> = {}): Promise<number> {
    this.checkOptions("plainRead", options, "revision");
    const { timeoutMs, signal, at } = options;
    if (at !== undefined) return this.revisionAt(at, { timeoutMs, signal });
    const query = { timeoutMs, signal, limit: 1, keysOnly: true };
    return (await this.range(emptyRange, HistoryPin.of(options)?.add(query) ?? query)).revision;
  }

  /** Closes the connection and rejects every call in flight. Locks and other leases expire at the end of their TTL. */
  close(): void;
  /** With `release`, first releases all locks, registrations and kept leases. Also closes if that fails. */
  close(options: { readonly release?: boolean | undefined }): Promise<void>;
  close(options?: { readonly release?: boolean | undefined }): Promise<void> | void {
    if (options?.release === true) return this.sessions.releaseAll().finally(() => this.close());
    if (!this.sessions.isReportingClose) {
      this.closing.abort(new NotAppliedError("STOPPING", "Cannot watch: the client was closed"));
      this.sessions.close();
      this.pipeline.close();
      this.router.close();
    }
    if (options !== undefined) return Promise.resolve();
  }

  /** Calls {@link close} at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close();
  }

  /** Calls `close({ release: true })` at the end of an `await using` block, and ignores an outage. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close({ release: true }).catch(ignoreOutage);
  }

  /** Runs an operation that has no method of its own. Rejects as all calls do. @internal */
  run<T>(operation: Operation<T>, options: CallOptions = {}): Promise<T> {
    const { timeoutMs = this.timeoutMs, signal = null } = options;
    const limits = { timeoutMs: checkedTimeout(timeoutMs), signal, pin: HistoryPin.of(options) };
    const result = this.pipeline.run(operation, limits);
    const keeper = this.firstCallKeeper;
    if (keeper === null) return result;
    const deadline = this.clock.now() + timeoutMs;
    return result.finally(async () => {
      if (signal?.aborted !== true && !this.closing.signal.aborted) await keeper.hold(deadline - this.clock.now());
      this.firstCallKeeper = null;
    });
  }

  /** Replaces `at` by its revision, and the timeout by the time that is left. @internal */
  async pinned<Options extends ReadOptions>(options: Options, range: KeyRange): Promise<Options> {
    const { at, timeoutMs = this.timeoutMs } = options;
    if (at === undefined) return options;
    if (options.revision !== undefined) throw invalidCall("Cannot read: at and revision are mutually exclusive");
    const deadline = this.clock.now() + timeoutMs;
    const revision = await this.revisionAt(at, options, range);
    return { ...options, at: undefined, revision, timeoutMs: Math.max(1, deadline - this.clock.now()) };
  }

  private revisionAt(at: Date | string, options: ReadOptions, range?: KeyRange): Promise<number> {
    const { consistency = "linearizable" } = options;
    const moment = momentOf(at, this.httpOptions.platform.wallTime());
    return this.overHttp(options, async (http) => (await revisionAt(http, { moment, consistency, range })).revision);
  }

  /**
   * Runs a read over HTTP. It begins with the node that serves the other calls, because the first endpoint may be down or
   * cut off. Rejects as all calls do.
   */
  private overHttp<T>(options: CallOptions, read: (http: HttpClient) => Promise<T>): Promise<T> {
    const call = { signal: options.signal, closing: this.closing.signal, operationName: "read" };
    return runOverHttp(call, (signal) =>
      read(this.httpClient({ timeoutMs: options.timeoutMs, signal }, { first: this.router.endpoint })),
    );
  }

  /** A client whose deadline starts now. `signal` must include the closing of this client. */
  private httpClient(
    { timeoutMs = this.timeoutMs, signal }: CallOptions,
    {
      first,
      space = this.httpOptions.space ?? null,
    }: { readonly first?: string | undefined; readonly space?: string | null },
  ): HttpClient {
    const endpoints = [...new Set([...(first === undefined ? [] : [first]), ...this.router.endpoints])];
    const deadline = this.clock.now() + checkedTimeout(timeoutMs);
    return new HttpClient({ ...this.httpOptions, space, endpoints, deadline, ...(signal && { closing: signal }) });
  }
}

function authenticationOf(
  options: ConnectOptions & { readonly [addKeeper]?: (given: Authentication) => Authentication },
  endpoints: readonly string[],
): Authentication {
  const { credentials, tls } = options;
  const authorization = credentials === undefined ? null : authorizationOf(credentials);
  const given = { authorization, security: securityFor(endpoints, tls), clusterId: undefined };
  return options[addKeeper]?.(given) ?? given;
}

/** Throws a `NotAppliedError` if a TLS file is unreadable, or if the endpoints mix plain HTTP and TLS. */
function securityFor(endpoints: readonly string[], tls: Partial<TlsPaths> | undefined): Security {
  const schemes = new Set(endpoints.flatMap((text) => hasSecureScheme(text) ?? []));
  if (schemes.size > 1 || (schemes.has(false) && tls !== undefined))
    throw invalidCall("Cannot connect: the endpoints mix http:// and TLS");
  if (tls === undefined && !schemes.has(true)) return plainHttp;
  try {
    const { ca, cert, key, inline } = tls ?? {};
    const files = new ClientFiles({ ca: ca ?? null, cert: cert ?? null, key: key ?? null, inline });
    files.materialFor();
    return files;
  } catch (error) {
    throw error instanceof ProaError ? outcomeError(error) : error;
  }
}

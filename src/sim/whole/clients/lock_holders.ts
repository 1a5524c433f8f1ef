/** Clients that compete through the library for a lock, a semaphore or an election, or keep a lease or a key alive (U6). */
import type { Lock } from "../../../client/leases/lock.ts";
import type { LockState } from "../../../client/leases/lock_entries.ts";
import { asProaError, nullIfFailed, ProaError } from "../../../lib/errors.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { driftMax } from "../../run/plan.ts";
import { waitMs } from "../../run/random_draws.ts";
import { simulation } from "../../../lib/simulation.ts";
import { workBytesMin } from "../plan.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { check } from "../../run/violation.ts";
import { type FoundKey, valueBytes } from "../../workload/versions.ts";
import type { Draws } from "../calls/draws.ts";
import { textOf } from "../calls/library_calls.ts";
import { rootOnly } from "../checks/access.ts";
import { matches, show } from "../../checks/matches.ts";
import type { View } from "./follower.ts";
import { type Session } from "./session.ts";

/** A lock that several clients want. */
export interface Contest {
  readonly name: string;
  /** An election has one holder. */
  readonly holders: number;
  /** The probability that a client does not wait. */
  readonly tryShare: number;
  /** The mean time for which a client holds the lock. */
  readonly holdMs: number;
}

/**
 * Without faults, a waiter learns within this time that it is its turn. If the store cannot order a queue, a crowd may read
 * all of it at once. In the smallest memory budget, the requests of a crowd run one by one. Milliseconds.
 */
export function handoverMs({ serviceLimits }: Pick<WholeCluster, "serviceLimits">): number {
  return simulation.orderedKeysMax === Infinity && serviceLimits.workBytesMax !== workBytesMin ? 500 : 5000;
}

/** The entries of a queue, oldest first. */
export function queueIn(store: ReferenceStore, prefix: string): readonly FoundKey[] {
  return store
    .find({ start: `${prefix}/`, end: `${prefix}0` })
    .toSorted((a, b) => a.version.createRevision - b.version.createRevision);
}

export function lockQueueIn(store: ReferenceStore, name: string): readonly FoundKey[] {
  return queueIn(store, `/proa/lock/${name}`);
}

/** The number of holders in the key of an entry; NaN for the entry of an etcd client. */
export function limitOf({ key }: FoundKey): number {
  return Number(/\/holders-(\d+)\//.exec(key)?.[1]);
}

/** The entries that hold the lock: the oldest ones, as long as they agree on the number of holders. */
function holdersIn(store: ReferenceStore, name: string): readonly FoundKey[] {
  const queue = lockQueueIn(store, name);
  const [limit = 0] = queue.map(limitOf);
  const end = queue.findIndex((entry, at) => at === limit || limitOf(entry) !== limit);
  return end === -1 ? queue : queue.slice(0, end);
}

/** Fails if a client still waited long after the first state in which it was its turn. */
export function checkHandover({ session, startedAt }: Draws, isTurn: (store: ReferenceStore) => boolean): void {
  const { cluster, space } = session;
  if (!cluster.isCalm(space)) return;
  const first = cluster.ledger
    .of(space)
    .reference.states.find((store) => store.entry.startedAt >= startedAt && isTurn(store));
  const waitedMs = cluster.timeline.now - (first?.entry.startedAt ?? Infinity);
  check(
    waitedMs <= handoverMs(cluster),
    "U6",
    () => `${session.name} still waited ${waitedMs} ms after its turn had come`,
  );
}

/** Acquires, holds and releases once. */
export async function holdLock(draw: Draws, { name, holders, tryShare, holdMs }: Contest): Promise<void> {
  const { session, random } = draw;
  const { cluster, library } = session;
  const { reference } = session;
  const own = newValue(draw);
  const value = textOf(valueBytes(own));
  const heldIn = (store: ReferenceStore) => holdersIn(store, name).find(({ version }) => matches(own, version));
  const others = (store: ReferenceStore) => lockQueueIn(store, name).filter(({ version }) => !matches(own, version));
  const first = reference.position;
  const onWaiting = (state: LockState): void => {
    const isTrue = (store: ReferenceStore): boolean => {
      const entries = entriesIn(store, name);
      if (lockQueueIn(store, name).some((entry) => limitOf(entry) !== holders))
        return matches(
          entries,
          [...state.holders, ...state.waiters].toSorted((a, b) => a.token - b.token),
        );
      return matches({ name, holders: entries.slice(0, holders), waiters: entries.slice(holders) }, state);
    };
    const isMixed = reference.states
      .slice(first)
      .some((store) => others(store).some((one) => limitOf(one) !== holders));
    const isWaiter = [...state.waiters, ...(isMixed ? state.holders : [])].some((entry) => entry.value === value);
    check(
      isWaiter && reference.states.slice(first).some(isTrue),
      "U6",
      () => `${session.name} waits in ${show(state)}`,
    );
  };
  const options = {
    ttlMs: random.integer(1000, 2500),
    timeoutMs: draw.of([500, 4000, 4000]),
    ...(draw.chance(0.5) && { onWaiting }),
  };
  const isTry = draw.chance(tryShare);
  const acquiring =
    holders === 1 && !isTry && draw.chance(0.5)
      ? library.election(name).campaign(value, options)
      : library[isTry ? "tryLock" : "lock"](name, {
          ...options,
          holders,
          value,
          onRenewed: (held) => checkValidity(session, held),
        });
  const lock = await acquiring.catch(asProaError);
  checkHandover(draw, (store) => heldIn(store) !== undefined);
  if (lock === null || lock instanceof ProaError) {
    const hasLeft = !lockQueueIn(reference.store, name).some(({ version }) => matches(own, version));
    const isRefused = lock?.code === "PRECONDITION_FAILED";
    const mustLeave = (lock === null || isRefused || lock.code === "WAIT_TIMEOUT") && cluster.isCalm(session.space);
    check(hasLeft || !mustLeave, "U6", () => `${session.name} stays in the queue`);
    const queues = reference.states.slice(first).map(others);
    const differs = (entry: FoundKey): boolean => limitOf(entry) !== holders;
    const wasOtherLimit = queues.some((queue) => queue.slice(0, 1).some(differs));
    if (isRefused) return check(wasOtherLimit, "U6", () => `${session.name} was refused, but the limits agree`);
    if (lock !== null) throw lock;
    const wasTaken = queues.some((queue) => queue.length >= holders || queue.some(differs));
    return check(wasTaken, "U6", () => `${session.name} skipped a free lock`);
  }
  cluster.trace.note(lock.token, () => `${session.name} holds ${lock.key} with the token ${lock.token}`);
  const entry = { key: lock.key, version: { createRevision: lock.token } };
  const wasItsTurn = reference.states
    .slice(first)
    .some((store) => holdersIn(store, name).some((one) => matches(entry, one)));
  check(wasItsTurn, "U6", () => `${session.name} got ${lock.key} with the token ${lock.token} out of turn`);
  if (draw.chance(0.3)) cluster.spawn(readQueue(draw, name));
  await hold(draw, holdMs, lock.lost, () => {
    checkValidity(session, lock);
    return cluster.timeline.now >= lock.heldUntil;
  });
  if (draw.chance(0.25) && (await removeKey(draw, { key: lock.key, createRevision: lock.token }, value)))
    await awaitSoon(draw, () => lock.lost.aborted, "was not told that its key was removed");
  check(lossOf(lock) === lock.lost.reason, "U6", () => `the check of ${lock.key} disagrees with its signal`);
  if (await end(draw, lock, () => lock.release()))
    check(!reference.store.keys.has(lock.key), "U6", () => `${lock.key} exists after its release`);
}

function lossOf(lock: Lock): unknown {
  try {
    lock.check();
    return undefined;
  } catch (error) {
    return error;
  }
}

/** Releases a handle or disposes of it. Returns false if that may have failed, because `await using` ignores an outage. */
async function end(
  draw: Draws,
  handle: AsyncDisposable & Partial<Pick<Lock, "lost" | "ended">>,
  release: () => Promise<void>,
): Promise<boolean> {
  const { cluster, space, name } = draw.session;
  const wasLost = handle.lost?.aborted;
  check(handle.ended?.aborted === wasLost, "U6", () => `the signals of ${name} disagree before its release`);
  const isDisposed = draw.chance(0.5);
  await (isDisposed ? handle[Symbol.asyncDispose]() : release());
  const isReported = handle.ended?.aborted !== false && handle.lost?.aborted === wasLost;
  check(isReported, "U6", () => `the signals of ${name} are wrong after its release`);
  return !isDisposed || (cluster.isCalm(space) && !cluster.plan.faults.has("rules"));
}

export async function keepLease(draw: Draws, holdMs: number): Promise<void> {
  const { cluster, library, space } = draw.session;
  const { reference } = cluster.ledger.of(space);
  const { id } = await library.lease.grant({ ttlMs: draw.random.integer(1000, 2000) });
  const kept = await library.lease.keepAlive(id);
  await draw.session.sleep(0);
  await hold(draw, holdMs, kept.lost, () => !reference.store.leases.has(id));
  if (draw.chance(0.4)) {
    kept.stop();
    check(kept.ended.aborted, "U6", () => `the renewals of lease ${id} have not ended`);
    await draw.session.sleep(kept.ttlMs);
    return check(kept.lost.aborted, "U6", () => `the end of lease ${id} was not reported`);
  }
  if (await end(draw, kept, () => kept.revoke()))
    check(!reference.store.leases.has(id), "U6", () => `lease ${id} exists after it was revoked`);
}

/** All clients of a space register the same key, so they take it from each other. */
export async function keepRegistered(draw: Draws, holdMs: number): Promise<void> {
  const { session, random } = draw;
  const { cluster, library, space } = session;
  const { reference } = cluster.ledger.of(space);
  const [key, own] = ["/registered", newValue(draw)];
  const value = textOf(valueBytes(own));
  let reported: ProaError | null = null;
  const onChange = (error: ProaError | null): void => void (reported = error);
  const options = { ttlMs: random.integer(1000, 2000), onChange };
  const { position } = reference;
  const registration = await library.register(key, value, options).catch((error: unknown) => {
    if (!(error instanceof ProaError) || error.code !== "PRECONDITION_FAILED") throw error;
    const wasDetached = reference.states.slice(position).some(({ keys }) => keys.get(key)?.lease === 0);
    check(wasDetached || reference !== session.reference, "U6", () => `${session.name} was refused ${key}`);
    return null;
  });
  if (registration === null) {
    await library.txn({ if: [{ key, lease: 0 }], then: [{ delete: key }] });
    return;
  }
  const found = () => reference.store.keys.get(key);
  const isRejected = (): boolean => registration.error !== null && registration.error.code !== "LEASE_LOST";
  for (let rounds = random.integer(0, 3); rounds > 0; rounds--) {
    await session.sleep(waitMs(random, holdMs / 3));
    await removeKey(draw, { key, createRevision: found()?.createRevision ?? 1 }, "none");
    await awaitSoon(draw, () => (found()?.lease ?? 0) !== 0 || isRejected(), "did not register again");
  }
  await session.sleep(0); // `onChange` runs in a microtask
  check(registration.error === reported, "U6", () => `${session.name} was not told of ${registration.error?.message}`);
  if (await end(draw, registration, () => registration.release()))
    check(!matches(own, found() ?? {}), "U6", () => `${key} exists after its release`);
}

/** Deletes a key or detaches it from its lease, as an operator might. Returns whether that is known to have happened. */
async function removeKey(draw: Draws, found: { key: string; createRevision: number }, value: string): Promise<boolean> {
  const then = [draw.chance(0.5) ? { delete: found.key } : { put: found.key, value }];
  const result = await draw.session.library.txn({ if: [found], then }).catch(nullIfFailed);
  return result?.succeeded === true;
}

/** Waits for `condition`, which without faults must hold within the time of a handover. */
async function awaitSoon({ session }: Draws, condition: () => boolean, failure: string): Promise<void> {
  const { cluster, space } = session;
  for (const deadline = cluster.timeline.now + handoverMs(cluster); !condition(); await session.sleep(10))
    check(cluster.timeline.now <= deadline || !cluster.isCalm(space), "U6", () => `${session.name} ${failure}`);
}

function newValue({ mix }: Draws): { readonly value: number; readonly length: number } {
  return { value: 0x6c30_3030 + (mix.count % 64) + 256 * ((mix.count++ >> 6) % 64), length: 4 };
}

export function leaderView({ library }: Session, name: string): View {
  return {
    of: (store) => leaderIn(store, name),
    isComplete: true,
    async follow(signal, onView) {
      for await (const leader of library.election(name).observe({ signal })) await onView(leader);
    },
  };
}

/** A holder is told of the loss before its lease can end, and loses nothing without a fault. */
async function hold(
  { session, random }: Draws,
  meanMs: number,
  lost: AbortSignal,
  mayHaveEnded: () => boolean,
): Promise<void> {
  const { cluster, space } = session;
  for (
    const until = cluster.timeline.now + waitMs(random, meanMs);
    cluster.timeline.now < until && !lost.aborted && !cluster.haveFaultsEnded;
  ) {
    const isOver = mayHaveEnded();
    await session.sleep(isOver ? 1 : Math.min(100, meanMs + 1)); // a client that was paused runs its timers first
    check(!isOver || lost.aborted, "U6", () => `${session.name} was not told that its lease may have ended`);
  }
  const isUndisturbed = cluster.isCalm(space) && !cluster.plan.faults.has("rules");
  check(!lost.aborted || !isUndisturbed, "U6", () => `${session.name} lost its lease without a fault`);
}

/** A holder relies on its lock only as long as the store must keep the lease, even if its clock is a tenth faster. */
function checkValidity({ cluster, space, name: holder }: Session, { key, heldUntil }: Lock): void {
  const lease = cluster.ledger.of(space).reference.store.leases.get(Number(key.split("/").at(-1)));
  const safeUntil = lease === undefined ? cluster.timeline.now : lease.startedAt + lease.ttlMs / (1 + driftMax);
  check(heldUntil <= safeUntil, "U6", () => `${holder} relies on its lock ${heldUntil - safeUntil} ms too long`);
}

function leaderIn(store: ReferenceStore, name: string): unknown {
  const [first] = lockQueueIn(store, name);
  return first === undefined ? null : { value: textOf(valueBytes(first.version)), token: first.version.createRevision };
}

function entriesIn(store: ReferenceStore, name: string): readonly object[] {
  return lockQueueIn(store, name).map(({ key, version }) => ({
    key,
    token: version.createRevision,
    lease: version.lease,
  }));
}

function readQueue({ session }: Draws, name: string): Promise<unknown> {
  const { cluster, library } = session;
  const call = { needs: rootOnly, tolerates: ["COMPACTED"] } as const;
  return Promise.all([
    cluster.calls.run(session, {
      ...call,
      name: "leader",
      send: () => library.election(name).leader(),
      expect: (store) => leaderIn(store, name),
    }),
    cluster.calls.run(session, {
      ...{ ...call, name: "locks" },
      // If the entries disagree on the limit, one that is listed as a holder can be younger than a waiter.
      send: async () =>
        (await library.locks({ name }))
          .flatMap(({ holders, waiters }) => [...holders, ...waiters])
          .sort((a, b) => a.token - b.token),
      expect: (store) => entriesIn(store, name),
    }),
  ]);
}

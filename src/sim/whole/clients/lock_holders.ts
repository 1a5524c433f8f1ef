/** Clients that compete through the library for a lock, a semaphore or an election, or keep a lease or a key alive (U6). */
import type { Lock } from "../../../client/leases/lock.ts";
import { asProaError, nullIfFailed, ProaError } from "../../../lib/errors.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { driftMax } from "../../run/plan.ts";
import { waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { type FoundKey, valueBytes } from "../../workload/versions.ts";
import type { Draws } from "../calls/draws.ts";
import { textOf } from "../calls/library_calls.ts";
import { rootOnly } from "../checks/access.ts";
import { matches } from "../../checks/matches.ts";
import type { View } from "./follower.ts";
import { type Session } from "./session.ts";

const name = "l";
const queueName = `/proa/lock/${name}`;
/** Without faults, a waiter learns within this time that it is its turn. Milliseconds. */
export const handoverMs = 500;

/** The entries of a queue, oldest first. */
export function queueIn(store: ReferenceStore, prefix: string): readonly FoundKey[] {
  return store
    .find({ start: `${prefix}/`, end: `${prefix}0` })
    .toSorted((a, b) => a.version.createRevision - b.version.createRevision);
}

/** Fails if a client still waited long after the first state in which it was its turn. */
export function checkHandover({ session, startedAt }: Draws, isTurn: (store: ReferenceStore) => boolean): void {
  const { cluster, space } = session;
  if (!cluster.isCalm(space)) return;
  const first = cluster.ledger
    .of(space)
    .reference.states.find((store) => store.entry.startedAt >= startedAt && isTurn(store));
  const waitedMs = cluster.timeline.now - (first?.entry.startedAt ?? Infinity);
  check(waitedMs <= handoverMs, "U6", () => `${session.name} still waited ${waitedMs} ms after its turn had come`);
}

/** Acquires, holds and releases once. An election has one holder. */
export async function holdLock(draw: Draws, holders: number): Promise<void> {
  const { session, random } = draw;
  const { cluster, library } = session;
  const { reference } = cluster.ledger.of(session.space);
  const own = newValue(draw);
  const value = textOf(valueBytes(own));
  const heldIn = (store: ReferenceStore) =>
    queueIn(store, queueName)
      .slice(0, holders)
      .find(({ version }) => matches(own, version));
  const options = { ttlMs: random.integer(1000, 2500), timeoutMs: draw.of([500, 4000, 4000]) };
  const first = reference.position;
  const acquiring =
    holders === 1 && draw.chance(0.4)
      ? library.election(name).campaign(value, options)
      : library[draw.chance(0.25) ? "tryLock" : "lock"](name, {
          ...options,
          holders,
          value,
          onRenewed: (held) => checkValidity(session, held),
        });
  const lock = await acquiring.catch(asProaError);
  checkHandover(draw, (store) => heldIn(store) !== undefined);
  if (lock === null || lock instanceof ProaError) {
    const hasLeft = !queueIn(reference.store, queueName).some(({ version }) => matches(own, version));
    const mustLeave = (lock === null || lock.code === "WAIT_TIMEOUT") && cluster.isCalm(session.space);
    check(hasLeft || !mustLeave, "U6", () => `${session.name} stays in the queue`);
    if (lock !== null) throw lock;
    const others = (store: ReferenceStore) => queueIn(store, queueName).filter(({ version }) => !matches(own, version));
    const wasTaken = reference.states.slice(first).some((store) => others(store).length >= holders);
    return check(wasTaken, "U6", () => `${session.name} skipped a free lock`);
  }
  cluster.trace.note(lock.token, () => `${session.name} holds ${lock.key} with the token ${lock.token}`);
  const entry = { key: lock.key, version: { createRevision: lock.token } };
  const wasItsTurn = reference.states.slice(first).some((store) =>
    queueIn(store, queueName)
      .slice(0, holders)
      .some((one) => matches(entry, one)),
  );
  check(wasItsTurn, "U6", () => `${session.name} got ${lock.key} with the token ${lock.token} out of turn`);
  if (draw.chance(0.3)) cluster.spawn(readQueue(draw));
  await hold(draw, lock.lost, () => {
    checkValidity(session, lock);
    return cluster.timeline.now >= lock.heldUntil;
  });
  if (draw.chance(0.25) && (await removeKey(draw, { key: lock.key, createRevision: lock.token }, value)))
    await awaitSoon(draw, () => lock.lost.aborted, "was not told that its key was removed");
  await lock.release();
  check(!reference.store.keys.has(lock.key), "U6", () => `${lock.key} exists after its release`);
}

export async function keepLease(draw: Draws): Promise<void> {
  if (draw.chance(0.5)) return keepRegistered(draw);
  const { cluster, library, space } = draw.session;
  const { reference } = cluster.ledger.of(space);
  const { id } = await library.lease.grant({ ttlMs: draw.random.integer(1000, 2000) });
  const kept = await library.lease.keepAlive(id);
  await draw.session.sleep(0);
  await hold(draw, kept.lost, () => !reference.store.leases.has(id));
  if (draw.chance(0.5)) {
    kept.stop();
    await draw.session.sleep(kept.ttlMs);
    return check(kept.lost.aborted, "U6", () => `the end of lease ${id} was not reported`);
  }
  await kept.revoke();
  check(!reference.store.leases.has(id), "U6", () => `lease ${id} exists after it was revoked`);
}

/** All clients of a space register the same key, so they take it from each other. */
async function keepRegistered(draw: Draws): Promise<void> {
  const { session, random } = draw;
  const { cluster, library, space } = session;
  const { reference } = cluster.ledger.of(space);
  const [key, own] = ["/registered", newValue(draw)];
  const value = textOf(valueBytes(own));
  const registration = await library.register(key, value, { ttlMs: random.integer(1000, 2000) });
  const found = () => reference.store.keys.get(key);
  const isRejected = (): boolean => registration.error !== null && registration.error.code !== "LEASE_LOST";
  for (let rounds = random.integer(0, 3); rounds > 0; rounds--) {
    await session.sleep(waitMs(random, 300));
    await removeKey(draw, { key, createRevision: found()?.createRevision ?? 1 }, "none");
    await awaitSoon(draw, () => (found()?.lease ?? 0) !== 0 || isRejected(), "did not register again");
  }
  await registration.release();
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
  for (const deadline = cluster.timeline.now + handoverMs; !condition(); await session.sleep(10))
    check(cluster.timeline.now <= deadline || !cluster.isCalm(space), "U6", () => `${session.name} ${failure}`);
}

function newValue({ mix }: Draws): { readonly value: number; readonly length: number } {
  return { value: 0x6c30_3030 + (mix.count % 64) + 256 * ((mix.count++ >> 6) % 64), length: 4 };
}

export function leaderView({ library }: Session): View {
  return {
    of: leaderIn,
    async follow(signal, onView) {
      for await (const leader of library.election(name).observe({ signal })) onView(leader);
    },
  };
}

/** A holder is told of the loss before its lease can end, and loses nothing without a fault. */
async function hold({ session, random }: Draws, lost: AbortSignal, mayHaveEnded: () => boolean): Promise<void> {
  const { cluster, space } = session;
  for (
    const until = cluster.timeline.now + waitMs(random, 900);
    cluster.timeline.now < until && !lost.aborted && !cluster.haveFaultsEnded;
  ) {
    const isOver = mayHaveEnded();
    await session.sleep(isOver ? 1 : 100); // a client that was paused runs its timers first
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

function leaderIn(store: ReferenceStore): unknown {
  const [first] = queueIn(store, queueName);
  return first === undefined ? null : { value: textOf(valueBytes(first.version)), token: first.version.createRevision };
}

function readQueue({ session }: Draws): Promise<unknown> {
  const { cluster, library } = session;
  const call = { needs: rootOnly, tolerates: ["COMPACTED"] } as const;
  return Promise.all([
    cluster.calls.run(session, {
      ...call,
      name: "leader",
      send: () => library.election(name).leader(),
      expect: leaderIn,
    }),
    cluster.calls.run(session, {
      ...{ ...call, name: "locks" },
      send: async () => (await library.locks({ name })).flatMap(({ holders, waiters }) => [...holders, ...waiters]),
      expect: (store) =>
        queueIn(store, queueName).map(({ key, version }) => ({
          key,
          token: version.createRevision,
          lease: version.lease,
        })),
    }),
  ]);
}

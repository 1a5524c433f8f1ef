/** Clients that compete through the Lock and Election services of etcd. Some stop renewing their lease (U6). */
import { keyBytes } from "../../../wire/mod.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { between, waitMs } from "../../run/random_draws.ts";
import { valueBytes } from "../../workload/versions.ts";
import type { Draws } from "../calls/draws.ts";
import { etcdCall, etcdFailure, keyValueOf } from "../calls/etcd.ts";
import { renewLeases, revokeLease } from "../calls/etcd_keys.ts";
import { success } from "../calls/policy_calls.ts";
import { rootOnly } from "../checks/access.ts";
import type { Call } from "../checks/calls.ts";
import { oneOf } from "../../checks/matches.ts";
import type { View } from "./follower.ts";
import { checkHandover, queueIn } from "./lock_holders.ts";
import { type Session, errorOfStatus } from "./session.ts";
import { makeCall } from "./caller.ts";

const queueName = "e";
const name = keyBytes(queueName);

/** Takes a lease, and with it one or two turns. */
export async function contend(draw: Draws): Promise<void> {
  const { session, random } = draw;
  const { cluster } = session;
  const { ID: lease } = (await etcdCall(draw, "Lease/LeaseGrant", { TTL: 2 }).send()) as { readonly ID: number };
  let renews = draw.chance(0.7);
  const keepAlive = async (): Promise<void> => {
    for (await session.sleep(600); renews; await session.sleep(600))
      await makeCall(session, (next) => renewLeases(next, [lease]));
  };
  const revoke = (): Promise<unknown> => makeCall(session, (next) => revokeLease(next, lease));
  const others = [keepAlive(), draw.chance(0.2) ? session.sleep(waitMs(random, 300)).then(revoke) : null];
  const contender = new Contender(session, lease);
  for (let turns = draw.of([1, 1, 2]); turns > 0 && (await contender.acquire()); turns--) {
    await session.sleep(cluster.haveFaultsEnded ? 0 : waitMs(random, 600));
    await contender.release(draw);
  }
  renews = false;
  await Promise.all([...others, revoke()]);
}

/** The lease of a contender is revoked while another contender holds the lock. */
export async function revokeWaiter(draw: Draws): Promise<void> {
  const { session } = draw;
  const grant = async (): Promise<number> =>
    ((await etcdCall(draw, "Lease/LeaseGrant", { TTL: 2 }).send()) as { readonly ID: number }).ID;
  const [holder, waiter] = await Promise.all([grant(), grant()]);
  const revoke = (lease: number): Promise<unknown> => makeCall(session, (next) => revokeLease(next, lease));
  if (await new Contender(session, holder).acquire()) {
    const revoked = session.sleep(draw.roundTripsMs(4)).then(() => revoke(waiter));
    await Promise.all([new Contender(session, waiter).acquire(), revoked]);
  }
  await revoke(holder);
}

class Contender {
  private readonly key: string;
  /** The revisions that created its key. An earlier one no longer entitles it to anything. */
  private readonly revisions: number[] = [];

  constructor(
    private readonly session: Session,
    private readonly lease: number,
  ) {
    this.key = `${queueName}/${lease.toString(16)}`;
  }

  async acquire(): Promise<boolean> {
    const { key, lease } = this;
    const isTurn = (store: ReferenceStore): boolean => queueIn(store, queueName)[0]?.key === key;
    let isHeld = false;
    await makeCall(this.session, (draw) => {
      const isElection = draw.chance(0.5);
      const call = etcdCall(
        draw,
        isElection ? "Election/Campaign" : "Lock/Lock",
        { name, lease, value: valueBytes(draw.value()) },
        ({ leader }) => {
          isHeld = true;
          if (isElection) this.revisions.push((leader as { readonly rev: number }).rev);
        },
      );
      return {
        ...{ ...call, needs: rootOnly, tolerates: ["OUTCOME_UNKNOWN"] },
        send: () => call.send().finally(() => checkHandover(draw, isTurn)),
        expect(store) {
          const own = store.keys.get(key);
          if (own === undefined) return oneOf({ message: "mutex: session is expired" }, etcdFailure("leaseNotFound"));
          if (!isTurn(store)) return "still waiting";
          return isElection
            ? { leader: { name, key: keyBytes(key), rev: own.createRevision, lease } }
            : { key: keyBytes(key) };
        },
      };
    });
    return isHeld;
  }

  async release(draw: Draws): Promise<void> {
    const { session, key } = this;
    if (this.revisions.length > 0) await makeCall(session, (next) => this.asLeader(next, "Proclaim"));
    await makeCall(session, (next) =>
      rootCall(
        etcdCall(next, "Election/Leader", { name }),
        (store) => leaderIn(store) ?? { message: "election: no leader" },
      ),
    );
    if (this.revisions.length > 0 && draw.chance(0.7)) await makeCall(session, (next) => this.asLeader(next, "Resign"));
    else {
      const expect = (store: ReferenceStore): unknown => (
        store.execute({ kind: "delete", key, ifRevision: null }),
        success
      );
      await makeCall(session, (next) => rootCall(etcdCall(next, "Lock/Unlock", { key: keyBytes(key) }), expect));
    }
  }

  private asLeader(draw: Draws, method: "Proclaim" | "Resign"): Call {
    const [{ key, lease }, rev, value] = [this, draw.of(this.revisions), draw.value()];
    const request = { leader: { name, key: keyBytes(key), rev, lease }, value: valueBytes(value) };
    return rootCall(etcdCall(draw, `Election/${method}`, request), (store) => {
      if (store.keys.get(key)?.createRevision !== rev)
        return method === "Resign" ? success : { message: "election: not leader" };
      const put = { kind: "put", key, ...value, lease, ttlMs: 0, ifRevision: null } as const;
      return { header: { revision: store.execute(method === "Resign" ? { ...put, kind: "delete" } : put).revision } };
    });
  }
}

function rootCall(call: Omit<Call, "needs">, expect: (store: ReferenceStore) => unknown): Call {
  return { ...call, needs: rootOnly, expect };
}

function leaderIn(store: ReferenceStore): object | null {
  const [first] = queueIn(store, queueName);
  return first === undefined ? null : { kv: keyValueOf(first.key, first.version) };
}

export function etcdLeaderView(session: Session): View {
  const { cluster, random } = session;
  return {
    of: leaderIn,
    omitsNull: true,
    mayBeginStale: true,
    follow: (signal, onView) =>
      new Promise((_, reject) => {
        const stream = session.open(cluster.pickNode(random), "Election/Observe", between(random, 500, 3000), {
          onMessage: (message) => void (signal.aborted || onView(message)),
          onEnd: (status) => reject(errorOfStatus(status)),
        });
        stream.send({ name });
      }),
  };
}

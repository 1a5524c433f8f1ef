/** Compares the lease timers of one replica with a model, while the replica lags, loads snapshots and leads. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../../src/lib/random.ts";
import { simulation } from "../../../src/lib/simulation.ts";
import { pick } from "../../../src/sim/run/random_draws.ts";
import { LeaseExpiryManager } from "../../../src/store/groups/lease_expiry.ts";
import { Store } from "../../../src/store/mod.ts";
import { type LeaseCommand, payloadVersion } from "../../../src/wire/mod.ts";
import { lease, nextEntry, payloadOf } from "../driver.ts";

const ids = [101, 102, 103];
const etcdId = 103;

class Replica {
  now = 0;
  /** The committed state. */
  readonly cluster = new Store();
  readonly store = new Store();
  readonly proposals: { commands: Uint8Array; done: () => void }[] = [];
  readonly timers = new LeaseExpiryManager(this.store, {
    now: () => this.now,
    propose: ({ commands }, done) => void this.proposals.push({ commands, done }),
  });
  /** The model: the deadline of each grant and renewal, by its number. */
  private readonly deadlines = new Map<number, number>();
  private readonly unapplied: Uint8Array[] = [];

  commit(payload: Uint8Array): void {
    this.cluster.apply(nextEntry(this.cluster, payload), null);
    this.unapplied.push(payload);
  }

  catchUp(): void {
    for (const payload of this.unapplied.splice(0)) this.store.apply(nextEntry(this.store, payload), null);
  }

  loadSnapshot(): void {
    const [image, sink] = [this.cluster.image(), this.store.restore(this.cluster.appliedIndex)];
    for (let slice = image.next(1000); slice !== null; slice = image.next(1000)) sink.push(slice);
    sink.finish();
    this.unapplied.length = 0;
  }

  setLeading(isLeading: boolean): void {
    for (const { id, renewal } of this.store.leases())
      if (id === etcdId && isLeading && !this.timers.isLeading) this.deadlines.delete(renewal);
    this.timers.onLeadershipChange(isLeading);
  }

  /** A committed proposal must not take time from any lease. */
  endProposal(isCommitted: boolean): void {
    const proposal = this.proposals.shift();
    if (proposal === undefined) return;
    if (isCommitted) {
      const before = [...this.cluster.leases()];
      this.commit(Uint8Array.of(payloadVersion, ...proposal.commands));
      for (const { id, renewal, remainingMs } of before) {
        const leftMs = [...this.cluster.leases()].find((after) => after.id === id)?.remainingMs ?? 0;
        const owedMs = Math.min(remainingMs, (this.deadlines.get(renewal) ?? Infinity) - this.now);
        expect(leftMs).toBeGreaterThanOrEqual(owedMs);
      }
      this.catchUp();
    }
    proposal.done();
  }

  /** Updates the model, and returns the remaining time of each lease. */
  expectedMs(): readonly (number | null)[] {
    return ids.map((id) => {
      const state = [...this.store.leases()].find((one) => one.id === id);
      if (state === undefined) return null;
      const deadline = Math.min(this.deadlines.get(state.renewal) ?? Infinity, this.now + state.remainingMs);
      this.deadlines.set(state.renewal, deadline);
      return Math.max(0, deadline - this.now);
    });
  }
}

function runSeed(seed: number): void {
  const [random, replica] = [seededRandom(seed), new Replica()];
  const { timers, proposals } = replica;
  const commit = (command: LeaseCommand) => replica.commit(payloadOf([lease(command)]));
  const steps: Record<string, (id: number) => unknown> = {
    grant: (id) =>
      commit({ kind: "grant", id, ttlMs: pick(random, [1000, 2000]), ...(id === etcdId && { etcd: { alias: 0n } }) }),
    renew: (id) => commit({ kind: "renew", id }),
    revoke: (id) => commit({ kind: "revoke", id }),
    checkpoint: () => {
      const leases = [...replica.cluster.leases()].map((one) => ({ ...one, remainingMs: random.integer(1, 2000) }));
      if (leases.length > 0) commit({ kind: "checkpoint", leases });
    },
    wait: () => (replica.now += pick(random, [1, 250, 499, 500, 999])),
    waitUntilAlmostEnded: (id) => (replica.now += Math.max(0, (timers.remainingMs(id) ?? 0) - 1)),
    catchUp: () => replica.catchUp(),
    snapshot: () => replica.loadSnapshot(),
    lead: () => proposals.length === 0 && replica.setLeading(true),
    follow: () => replica.setLeading(false),
    accept: () => replica.endProposal(true),
    settle: () => {
      for (let round = 0; proposals.length > 0; round++) {
        expect(round, `seed ${seed}: the leader keeps proposing`).toBeLessThan(10);
        replica.endProposal(true);
        replica.expectedMs();
        timers.run(replica.now);
      }
    },
    reject: () => replica.endProposal(false),
  };
  const names = [...Object.keys(steps), "grant", "grant", "wait", "wait", "catchUp", "lead"];
  for (let step = 0; step < 200; step++) {
    const name = pick(random, names);
    const where = `seed ${seed}, step ${step}: ${name}`;
    steps[name](pick(random, ids));
    const [actual, expected] = [ids.map((id) => timers.remainingMs(id)), replica.expectedMs()];
    expect(actual, where).toEqual(expected);
    const remaining = expected.filter((ms) => ms !== null);
    if (!timers.isLeading || proposals.length > 0 || remaining.length === 0)
      expect(timers.deadline, where).toBe(Infinity);
    else expect(timers.deadline, where).toBeLessThanOrEqual(replica.now + Math.min(...remaining));
    timers.run(replica.now);
  }
}

test("each renewal of a lease has its own deadline, at which only the leader ends the lease", () => {
  try {
    for (let seed = 1; seed <= 30; seed++) {
      simulation.pageSizeMax = seed % 2 === 0 ? 1 : Infinity;
      runSeed(seed);
    }
  } finally {
    simulation.pageSizeMax = Infinity;
  }
});

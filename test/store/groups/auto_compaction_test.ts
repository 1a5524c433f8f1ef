/** The switch for automatic compaction, and the policies that the health monitor feeds. */
import { expect, test } from "bun:test";
import { Store } from "../../../src/store/mod.ts";
import { defaultLimits } from "../../../src/store/groups/mod.ts";
import { DiskStore } from "../disk_store.ts";
import { apply, encodeCommands, nextEntry, put } from "../driver.ts";
import { TestCluster } from "./cluster.ts";
import { Compactor, type HistoryPressure } from "../../../src/store/groups/compactor.ts";
import { decodeCompact, payloadVersion } from "../../../src/wire/mod.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { happens, pick } from "../../../src/sim/run/random_draws.ts";

test("a leader compacts the history only if automatic compaction is on", () => {
  for (const autoCompaction of [true, false]) {
    const cluster = new TestCluster({ nodes: 1, limits: { autoCompaction } });
    const leader = cluster.leader();
    cluster.write(leader, encodeCommands([{ kind: "set", settings: { history_revisions: 1 } }]));
    for (const value of ["1", "2", "3"]) cluster.put(leader, "a", value);
    cluster.advance(1000);
    expect(leader.storeOf(0).compactedRevision > 1).toBe(autoCompaction);
  }
});

/** Writes one revision a second, from 2 on. Returns the first compaction as `[second, revision]`; null if none is proposed. */
function firstCompaction(
  pressure: Partial<HistoryPressure>,
  { autoCompaction = true, valueBytes = 1, store = new Store(), logger = silentLogger } = {},
) {
  const targets: number[] = [];
  const compactor = new Compactor(
    store,
    { ...defaultLimits, autoCompaction },
    {
      propose: ({ commands }) => void targets.push(decodeCompact(commands.subarray(-8)).revision),
      wallTime: () => 0,
      isAtFloor: () => false,
      logger,
    },
  );
  for (let second = 0; second < 400; second++) {
    apply(store, put("a", "v".repeat(valueBytes)));
    const now = 1000 * second;
    if (compactor.observe(now, { bytesMax: Infinity, alarmBytesMax: Infinity, retention: null, ...pressure }))
      compactor.run(now);
    if (targets.length > 0) return [second, ...targets];
  }
  return null;
}

test("etcd's retention compacts by age or every five minutes by count, even without automatic compaction", () => {
  expect(firstCompaction({ retention: { ms: 20_000 } }, { autoCompaction: false })).toEqual([20, 2]);
  expect(firstCompaction({ retention: { revisions: 10 } }, { autoCompaction: false })).toEqual([300, 292]);
});

test("etcd's retention by count does not count skipped revisions", () => {
  const store = new Store();
  apply(store, ...Array.from({ length: 20 }, () => put("a", "old")));
  store.bumpRevision(1e15);
  expect(firstCompaction({ retention: { revisions: 311 } }, { autoCompaction: false, store })).toEqual([300, 11]);
});

test("an alarm compacts the history with its values on disk to the limit, and logs why", () => {
  const [pressure, valueBytes, log] = [{ alarmBytesMax: 250_000 }, 100_000, []];
  const logger = { log: (...line) => log.push(line) };
  expect(firstCompaction(pressure, { valueBytes, store: new DiskStore().store, logger })).toEqual([3, 3]);
  expect(log).toEqual([["warn", "history shortened to clear an alarm", { oldest_revision: 3 }]]);
  expect(firstCompaction(pressure, { valueBytes: 5000, autoCompaction: false })).toBe(null);
});

test("history_age holds while the setting, the leader and its clock change, and while proposals fail", () => {
  const [random, store] = [seededRandom(1), new Store()];
  const startSecond = 1_900_000_000;
  let [second, aheadSeconds, age] = [0, 0, 5];
  const compactor = new Compactor(
    store,
    { ...defaultLimits, firstPageHoldMs: 0 },
    {
      isAtFloor: () => false,
      wallTime: () => 1000 * (startSecond + second + aheadSeconds),
      propose({ commands }, done) {
        if (happens(random, 0.2)) return done({ kind: "notApplied", reason: "transferring", leader: null });
        store.apply(nextEntry(store, Uint8Array.of(payloadVersion, ...commands)), null);
        expect(store.revision - store.compactedRevision, `second ${second}`).toBeGreaterThanOrEqual(age);
        done({ kind: "applied", index: store.appliedIndex, results: new Uint8Array(0) });
      },
    },
  );
  for (; second < 500; second++) {
    if (happens(random, 0.2)) age = pick(random, [2, 5, 20]);
    apply(store, { kind: "set", settings: { history_revisions: 1, history_age: age } });
    apply(store, { kind: "time", second: startSecond + second }, put("a", "v")); // one revision a second
    aheadSeconds = pick(random, [0, 3600]);
    if (happens(random, 0.1)) compactor.onLeadershipWon(1000 * second);
    compactor.run(1000 * second);
    expect(store.revision - store.compactedRevision, `second ${second}`).toBeLessThan(30);
  }
});

/** Revisions held back from compaction for paginated reads: duration, size limit and leader changes. */
import { expect, test } from "bun:test";
import { Store } from "../../../src/store/mod.ts";
import { apply, put } from "../driver.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { Compactor, PageHolds } from "../../../src/store/groups/compactor.ts";
import { defaultLimits } from "../../../src/store/groups/mod.ts";

const holdMs = 60_000;

test("a revision is held for a fixed time after its last page, and the oldest hold applies", () => {
  const holds = new PageHolds(holdMs);
  expect(holds.oldest(0)).toBe(Infinity);
  holds.renew(50, 0);
  holds.renew(40, 10_000);
  holds.renew(70, 20_000);
  expect(holds.oldest(20_000)).toBe(40);
  holds.renew(40, 50_000);
  expect(holds.oldest(109_999)).toBe(40);
  expect(holds.oldest(110_000)).toBe(Infinity);
  holds.renew(90, 200_000);
  holds.renew(95, 230_000);
  expect(holds.oldest(260_000)).toBe(95);
  expect(holds.oldest(290_000)).toBe(Infinity);
});

test("holds created close together are merged without shortening any hold", () => {
  const holds = new PageHolds(holdMs);
  for (let revision = 1; revision <= 1000; revision++) holds.renew(revision, revision);
  expect(holds.oldest(holdMs)).toBeLessThanOrEqual(2);
  expect(holds.oldest(holdMs + 999)).toBeLessThanOrEqual(1000);
  expect(holds.oldest(holdMs + 2000)).toBe(Infinity);
});

test("a continuous stream of listings does not extend the hold of the first listing", () => {
  const holds = new PageHolds(holdMs);
  const pauseMs = 100;
  for (let revision = 1; revision <= 6000; revision++) holds.renew(revision, revision * pauseMs);
  const oldest = 6000 - holdMs / pauseMs;
  expect(holds.oldest(6000 * pauseMs)).toBeGreaterThan(oldest - 20);
  expect(holds.oldest(6000 * pauseMs)).toBeLessThanOrEqual(oldest + 1);
});

/** A store whose settings let it keep little, with a leader that looks after it. */
function kept(): { store: Store; holds: PageHolds; leader: Compactor; proposed: number[] } {
  const store = new Store();
  apply(store, { kind: "set", settings: { history_revisions: 10, history_bytes: 100_000 } });
  const proposed: number[] = [];
  const propose = (): void => void proposed.push(store.revision);
  const limits = { ...defaultLimits, pageHoldMs: holdMs, firstPageHoldMs: 1000 };
  const leader = new Compactor(store, limits, { propose, wallTime: () => 0, isAtFloor: () => true });
  return { store, holds: leader.holds, leader, proposed };
}

function overwrite(store: Store, times: number): void {
  for (let count = 0; count < times; count++) apply(store, put("x", "v".repeat(100)));
}

test("compaction is deferred until the hold of a paginated read expires", () => {
  const { store, holds, leader, proposed } = kept();
  overwrite(store, 5);
  holds.renew(1, 0);
  overwrite(store, 100);
  leader.run(holdMs - 1);
  expect(proposed).toEqual([]);
  leader.run(holdMs);
  expect(proposed).toEqual([store.revision]);
});

test("compaction overrides page holds when the retained history exceeds a limit", () => {
  const { store, holds, leader, proposed } = kept();
  holds.renew(1, 0);
  overwrite(store, 1000);
  leader.run(1);
  expect(proposed).toEqual([]);
  overwrite(store, 2000);
  leader.run(1);
  expect(proposed).toEqual([store.revision]);
});

test("a new leader defers compaction for its predecessor's page holds, unless the store is new", () => {
  const { store, leader, proposed } = kept();
  leader.onLeadershipWon(0);
  overwrite(store, 50);
  leader.run(1);
  expect(proposed).toHaveLength(1);
  const next = kept();
  overwrite(next.store, 50);
  next.leader.onLeadershipWon(0);
  next.leader.run(999);
  expect(next.proposed).toEqual([]);
  next.leader.run(1000);
  expect(next.proposed).toHaveLength(1);
});

test("a slow listing on a follower keeps its revision, also under a new leader", () =>
  inVirtualTime(
    { electionTimeoutMs: 10_000, heartbeatMs: 3000 },
    async ({ world, client, leader, follower, other, newSession }) => {
      const session = newSession();
      await client.admin.changeSettings({ history_revisions: 1 });
      await client.put("a", "v");
      const { revision } = await client.put("b", "v");
      const readPage = () =>
        session.http(follower, { method: "GET", path: `/v1/kv?prefix=&limit=1&revision=${revision}` });
      const overwriteAfter = async (ms: number): Promise<void> => {
        await world.sleep(ms);
        for (const value of ["1", "2", "3"]) await client.put("b", value);
        await world.sleep(100);
      };
      await readPage();
      await new Promise((done) => leader.node.transferLeader(0, other.id, done));
      await world.sleep(100);
      for (let page = 0; page < 2; page++) {
        await readPage();
        await overwriteAfter(0.51 * defaultLimits.pageHoldMs);
      }
      expect(follower.node.storeOf(0).compactedRevision).toBe(revision);
    },
  ));

/** Followers that commits do not wait for get a stream of small entries in batches, and nothing waits for them longer than that. */
import { expect, test } from "bun:test";
import { Cluster } from "./harness.ts";

const spareDelayMs = 5;

/** Node 1 has just committed entry 2 with the first followers; the others answered after that. */
function streaming({ voters = 3, seed = 1, commitNewsMs = 20 } = {}) {
  const cluster = new Cluster({ voters, seed, limits: { spareDelayMs, commitNewsMs } });
  cluster.elect(1);
  cluster.run(30);
  write(cluster, "a");
  return cluster;
}

function write(cluster: Cluster, text: string) {
  cluster.raft(1).passTime(cluster.now);
  cluster.propose(1, text);
  cluster.deliver();
}

const ends = (cluster: Cluster) => cluster.ids.map((id) => cluster.raft(id).view.log.lastIndex);
const committed = (cluster: Cluster, id = 1) => cluster.raft(id).view.log.commitIndex;

test("an entry after a pause goes to all followers at once", () => {
  const cluster = streaming();
  expect(ends(cluster)).toEqual([2, 2, 2]);
  cluster.advance(spareDelayMs);
  write(cluster, "b");
  expect(ends(cluster)).toEqual([3, 3, 3]);
});

test("entries that follow go to a quorum at once, and to the others in one message", () => {
  const cluster = streaming({ voters: 5 });
  for (const text of "bcd") write(cluster, text);
  expect([committed(cluster), ends(cluster)]).toEqual([5, [5, 5, 5, 2, 2]]);
  expect(cluster.raft(1).deadline).toBe(cluster.now + spareDelayMs);
  cluster.timeout(1);
  expect(cluster.pool.map(({ to }) => to)).toEqual([4, 5]);
  cluster.deliver();
  expect([committed(cluster, 5), ends(cluster)]).toEqual([5, [5, 5, 5, 5, 5]]);
});

test("while a batch waits, the needed follower still hears of each commit with the next entry", () => {
  const cluster = streaming({ commitNewsMs: 2 });
  for (const text of "bcde") {
    cluster.advance(1);
    write(cluster, text);
    expect(committed(cluster, 2)).toBe(committed(cluster) - 1);
  }
});

test("where the needed follower fails, one commit waits for the batch, and no later one", () => {
  const cluster = streaming();
  cluster.crash(2);
  write(cluster, "b");
  expect(committed(cluster)).toBe(2);
  cluster.run(spareDelayMs);
  expect(committed(cluster)).toBe(3);
  write(cluster, "c");
  expect(committed(cluster)).toBe(4);
});

test("a batch leaves once it is large", () => {
  const cluster = streaming();
  write(cluster, "b".repeat(100_000));
  expect(ends(cluster)).toEqual([3, 3, 2]);
  write(cluster, "c".repeat(100_000));
  expect(ends(cluster)).toEqual([4, 4, 4]);
});

test("a read at a spare follower does not wait for its batch", () => {
  for (const lease of [false, true]) {
    const cluster = streaming();
    write(cluster, "b");
    const token = cluster.read(3, { lease });
    cluster.deliver();
    expect([cluster.readIndex(3, token), committed(cluster, 3)]).toEqual([3, 3]);
  }
});

test("a change of members goes to all followers at once", () => {
  const cluster = streaming();
  cluster.change(1, { voters: [1, 2], learners: [3] });
  cluster.deliver();
  expect(cluster.raft(3).view.membership).toMatchObject({ voters: [1, 2], learners: [3], outgoing: [] });
});

test("a transfer to a spare follower does not wait for its batch", () => {
  const cluster = streaming();
  write(cluster, "b");
  cluster.transfer(1, 3);
  cluster.deliver();
  expect(cluster.leader).toBe(3);
});

test("a dead leader is replaced soon after the first timeout, even if that of a spare follower", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const cluster = streaming({ seed });
    write(cluster, "b");
    cluster.crash(1);
    const first = Math.min(cluster.raft(2).deadline, cluster.raft(3).deadline);
    cluster.run(first - cluster.now + 100);
    expect([seed, cluster.leader]).toEqual([seed, 2]);
  }
});

test("a spare follower that alone misses the leader causes no election", () => {
  const cluster = streaming();
  write(cluster, "b");
  cluster.partition([1], [3]);
  cluster.run(10_000);
  expect([cluster.leader, cluster.raft(2).view.term]).toEqual([1, 1]);
});

/** The messages that a request costs among three nodes. No time passes, so there are no heartbeats. */
import { expect, test } from "bun:test";
import { TestCluster } from "./cluster.ts";

function messagesOf(request: (cluster: TestCluster) => readonly { end: unknown }[]): number {
  const cluster = new TestCluster({ nodes: 3 });
  cluster.get(cluster.leader(), "k", "lease"); // makes the leader take a lease
  cluster.advance(1000);
  const requests = request(cluster);
  let count = 0;
  for (let isBusy = true; isBusy;) if (!cluster.clock.runDeferred() && (isBusy = cluster.network.deliverOne())) count++;
  expect(requests.filter(({ end }) => end === null)).toEqual([]);
  return count;
}

test("a put costs one message to each follower and one back, and so do 100 concurrent puts", () => {
  for (const length of [1, 100])
    expect(messagesOf((cluster) => Array.from({ length }, () => cluster.put(cluster.leader(), "k", "v")))).toBe(4);
});

test("a linearizable get costs one round of heartbeats, and a get by lease costs no message", () => {
  expect(messagesOf((cluster) => [cluster.get(cluster.leader(), "k")])).toBe(4);
  expect(messagesOf((cluster) => [cluster.get(cluster.leader(), "k", "lease")])).toBe(0);
});

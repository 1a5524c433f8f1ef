/** Reads on a restarted node that cannot reach a majority. */
import { expect, test } from "bun:test";
import { TestCluster, textOf } from "./cluster.ts";

/** Three nodes with 30 keys, of which one was started again alone. It has not had a turn yet. */
function survivor(limits: { readonly applyBytesMax?: number } = {}, valueOf = (i: number) => `${i}`) {
  const cluster = new TestCluster({ nodes: 3 });
  const leader = cluster.leader();
  for (let i = 1; i <= 30; i++) {
    cluster.put(leader, `key ${i}`, valueOf(i));
    cluster.settle();
  }
  const { id } = cluster.follower();
  cluster.until(() => cluster.node(id).status(0).applied_index === leader.status(0).applied_index);
  const { revision } = cluster.node(id).status(0);
  for (const other of [1, 2, 3]) cluster.crash(other);
  cluster.start(id, limits);
  return { cluster, node: cluster.node(id), revision };
}

test("a node that starts without a majority serves stale reads of all data known to be committed", () => {
  const { cluster, node, revision } = survivor({ applyBytesMax: 1 }); // an entry a round
  const early = cluster.get(node, "key 30", "stale");
  expect(node.openImage(0)).toBe(null); // rather than one that lacks the end
  cluster.settle();
  expect(textOf(early)).toBe("30");
  expect(node.status(0).revision).toBe(revision);
  const image = node.openImage(0);
  expect(image?.keys).toBe(30);
  image?.image.close();
  cluster.advance(5000);
  expect(textOf(cluster.get(node, "key 1", "stale"))).toBe("1");
});

test("a node that starts without a majority rejects linearizable reads", () => {
  const { cluster, node } = survivor();
  const get = cluster.get(node, "key 1");
  cluster.advance(5000);
  expect(get.end?.kind).toBe("notApplied");
});

test("a node with a large apply backlog yields to the event loop every 256 KiB", () => {
  const { cluster, node, revision } = survivor({}, () => "x".repeat(60_000));
  const revisions = [node.status(0).revision];
  while (revisions.at(-1) !== revision && cluster.clock.runDeferred()) revisions.push(node.status(0).revision);
  const steps = revisions.slice(1).map((after, turn) => after - (revisions[turn] ?? 0));
  expect(revisions.at(-1)).toBe(revision);
  expect(Math.max(...steps)).toBeLessThan(10);
  cluster.settle();
});

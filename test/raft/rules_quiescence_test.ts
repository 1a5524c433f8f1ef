/** Rule G3: an idle group stops its heartbeats. */
import { expect, test } from "bun:test";
import { Cluster } from "./harness.ts";

test("G3 a learner forgets a leader that loses its quorum while it proposes quiescence", () => {
  // Each delay puts the crash at another distance from the first heartbeat that proposes quiescence.
  for (let idleMs = 0; idleMs < 400; idleMs += 50) {
    const cluster = new Cluster({ voters: 2, learners: 1, limits: { quiesceAfterMs: 500 } });
    cluster.elect(1);
    cluster.propose(1, "a");
    cluster.run(50 + idleMs);
    cluster.crash(2);
    cluster.run(10_000);
    expect([idleMs, cluster.raft(1).view.leader, cluster.raft(3).view.leader]).toEqual([idleMs, null, null]);
  }
});

/** Whole nodes and real clients in virtual time, for tests that need a stable leader or would wait for seconds. */
import { defaultLimits } from "../../src/store/groups/mod.ts";
import { Session, type SessionOptions } from "../../src/sim/whole/clients/session.ts";
import type { Host } from "../../src/sim/world/host.ts";
import { WholeCluster } from "../../src/sim/whole/world/whole_cluster.ts";
import { drawWholePlan } from "../../src/sim/whole/plan.ts";
import { runInVirtualTime } from "../../src/sim/whole/world/virtual_time.ts";
import { assert } from "../../src/lib/assert.ts";

export interface VirtualCluster {
  readonly cluster: WholeCluster;
  readonly leader: Host;
  readonly follower: Host;
  readonly other: Host;
  readonly newSession: (options?: Partial<SessionOptions>) => Session;
}

/** Runs `use` with nodes that have the default settings and a leader. It must not wait for anything real. */
export async function inVirtualTime(use: (scene: VirtualCluster) => Promise<void>, nodes = 3): Promise<void> {
  const plan = drawWholePlan(1, { nodes, faults: [] });
  const cluster = new WholeCluster({ ...plan, limits: defaultLimits, delayMs: 2, writeMs: 1, turnMs: 0 }, null);
  cluster.sockets.sharesCuts = false;
  const newSession = (options = {}): Session =>
    new Session(cluster, `client ${cluster.clients.length}`, {
      user: null,
      space: "default",
      timeoutMs: 20_000,
      ...options,
    });
  await runInVirtualTime(cluster, async () => {
    cluster.start();
    await cluster.until(() => cluster.hosts.every(({ node }) => (node?.view(0).level ?? 0) > 0), 10_000);
    const { leader } = cluster;
    const [follower, other] = cluster.hosts.filter((host) => host !== leader);
    assert(leader !== null && follower !== undefined && other !== undefined, "the cluster has not formed");
    await use({ cluster, leader, follower, other, newSession });
  });
  if (cluster.failure !== null) throw cluster.failure.error;
}

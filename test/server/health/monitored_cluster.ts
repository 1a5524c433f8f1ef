/** Adds a health monitor to a node of a test cluster. */
import { silentLogger } from "../../../src/lib/logger.ts";
import { GuardedTransport, HealthMonitor, type MonitorOptions } from "../../../src/server/health/mod.ts";
import { ValueCache } from "../../../src/store/mod.ts";
import type { TestCluster } from "../../store/groups/cluster.ts";

/** Only the messages that the node receives, and its health reports, pass through the returned transport. */
export function monitor(
  cluster: TestCluster,
  id: number,
  { freeBytes = () => 1e10, ...options }: Partial<MonitorOptions> & { freeBytes?: () => number } = {},
): GuardedTransport {
  const inner = cluster.transports.get(id);
  const { onMessage } = inner;
  const transport = Object.assign(new GuardedTransport(inner), { onMessage });
  cluster.node(id).health = new HealthMonitor(cluster.node(id), {
    transport,
    clock: cluster.clockOf(id),
    logger: silentLogger,
    process: id,
    disk: {
      measure: () => ({ available: freeBytes(), size: 1e10 }),
      usage: () => ({ log: 0, snapshots: 0, partialSnapshots: 0 }),
      ensureReserve() {},
      shrinkReserveIfFull() {},
    },
    cache: new ValueCache(),
    shrinkLog() {},
    readMemoryLimit: () => Infinity,
    residentBytes: () => 0,
    collectGarbage() {},
    quarantine: null,
    saveQuarantine() {},
    ...options,
  });
  return transport;
}

export const alarmsOf = (cluster: TestCluster, id: number) =>
  cluster
    .node(id)
    .health.status()
    .alarms.map(({ kind, node }) => `${kind} ${node}`);

/** Connects a node's health monitor to the real disk, memory and clock. */
import process from "node:process";
import { randomInt } from "node:crypto";
import { type GuardedTransport, HealthMonitor } from "./health/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { Node } from "../store/groups/mod.ts";
import { systemClock } from "../runtime/system_clock.ts";
import { DiskSpace, type GroupCommitStorage, readQuarantine, writeQuarantine } from "../storage/mod.ts";
import type { NodeSettings } from "./settings.ts";
import { memoryLimit } from "../runtime/memory_limit.ts";
import type { Runtime } from "../runtime/runtime.ts";

interface MonitorDependencies {
  readonly runtime: Runtime;
  readonly storage: GroupCommitStorage;
  readonly transport: GuardedTransport;
  readonly logger: Logger;
}

/** Must be called before the node's first turn. Returns a function that stops the monitor. */
export function monitorHealth(
  node: Node,
  settings: NodeSettings,
  { runtime, storage, transport, logger }: MonitorDependencies,
): () => void {
  const { data } = settings;
  const monitor = new HealthMonitor(node, {
    transport,
    logger,
    clock: systemClock,
    process: randomInt(2 ** 47),
    disk: new DiskSpace(data),
    shrinkLog: (copyBytesMax) => storage.shrink(copyBytesMax),
    readMemoryLimit: () => (settings.isMemoryLimitDetected === true ? memoryLimit() : settings.memoryLimitBytes),
    collectGarbage: () => runtime.collectGarbage(),
    retention: settings.etcdMember?.retention,
    residentBytes: () => process.memoryUsage.rss(),
    quarantine: readQuarantine(data, node.id),
    saveQuarantine: (quarantine) => writeQuarantine(data, quarantine),
  });
  node.health = monitor;
  return () => monitor.stop();
}

/** Corruption on all disks at once, which the nodes must repair from each other (rule V7), and their scrubs and erasures. */
import { assert } from "../../lib/assert.ts";
import type { KeyValueStore } from "../../store/mod.ts";
import { floorLevel } from "../../wire/mod.ts";
import type { FaultName } from "../run/plan.ts";
import { happens, pick } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Host } from "../world/host.ts";
import type { FaultContext } from "./fault.ts";

/** These faults take disks away, which may hold the only intact copy. */
const losingFaults: readonly FaultName[] = ["wipes", "bit-rot", "members", "restores", "rotations"];

/**
 * Returns false if the run is not suitable. Each revision is spared on one machine. A log entry holds several revisions,
 * so only the first machine, which spares none, gets corrupt entries.
 */
export function startScatteredRot({ cluster, random, intervalMs, repeat }: FaultContext): boolean {
  const { plan } = cluster;
  if (plan.nodes < 2 || plan.seed % 4 === 0 || losingFaults.some((name) => plan.faults.has(name))) return false;
  const hosts = cluster.machines.slice(0, plan.nodes);
  const isSettled = (host: Host): boolean =>
    host.isUp && storeOf(host).level >= floorLevel && host.state.log.stableIndex >= storeOf(host).appliedIndex;
  repeat(intervalMs / 10, () => {
    if (!hosts.every(isSettled)) return;
    const revisionMax = Math.min(...hosts.map((host) => storeOf(host).revision));
    for (const [position, host] of hosts.entries()) {
      const { files } = storeOf(host);
      if (files === null || files.large.end === 1) continue;
      const { large } = files;
      const { segments } = large.storage;
      for (let left = pick(random, [0, 1, 3, 10]); left > 0; left--) {
        const extent = random.integer(1, large.end - 1);
        if (large.segmentOf(extent) === 0) continue;
        const { revision } = large.versionOf(extent);
        const { segment, offset, length } = large.referenceOf(extent);
        const isInLog = segments
          .all()
          .some((file) => file.number === segment && file.lastIndex > segments.compactedIndex);
        if (revision > revisionMax || position === 1 + (revision % (hosts.length - 1)) || (isInLog && position > 0))
          continue;
        const start = random.integer(0, length - 1);
        host.disk.corruptRange(segments.nameOf(segment), {
          offset: offset + start,
          length: pick(random, [1, length - start]),
        });
      }
    }
    if (happens(random, 0.05)) pick(random, hosts).crash(); // it loses its cache, and reads its log again
  });
  return true;
}

/** A scrub must find nothing on an intact disk, whatever happens to the files meanwhile. */
export function startFileTasks({ cluster, random, intervalMs, repeat }: FaultContext): void {
  repeat(intervalMs, () => {
    const host = cluster.victim(random);
    const { disk, node } = host;
    if (node === null) return;
    const id = String(random.integer(0, 2 ** 30));
    if (happens(random, 0.3)) return node.integrity.erase(pick(random, node.hostedGroups), id, () => undefined);
    node.integrity.scrub(id, ({ repaired, unrepaired }) => {
      const isExpected = repaired + unrepaired === 0 || disk.hasCorruptValues || disk.hasBitRot;
      check(isExpected, "I14", () => `the scrub of n${host.id} finds corruption on an intact disk`);
    });
  });
}

function storeOf(host: Host): KeyValueStore {
  assert(host.node !== null, "the store of a machine that is down was read");
  return host.node.storeOf(0);
}

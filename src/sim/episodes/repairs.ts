/** Corruption that a scrub must find and repair from the right copy (rule V7). */
import type { GroupId } from "../../raft/mod.ts";
import { writeSpaceChange } from "../../wire/mod.ts";
import { transferLeader } from "../faults/leadership_faults.ts";
import { happens, pick } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Host } from "../world/host.ts";
import { checkScrubbedValues } from "../world/values.ts";
import { type Scene, star } from "./scene.ts";

/** A follower needs a committed entry. The first peer that it asks is a deposed leader with another term at that index. */
export function repairEntry(scene: Scene): void {
  const { cluster, random } = scene;
  const [deposed, second, third] = cluster.hosts as [Host, Host, Host];
  scene.allowCopies();
  transferLeader(scene.leaderOf(0), deposed.id);
  scene.until("the first node leads", () => cluster.leader === deposed);
  scene.write([0], 1);

  scene.connectOnly(star(second, [third]));
  const first = deposed.state.log.lastIndex + 1;
  for (let left = random.integer(1, 3); left > 0; left--) {
    new DirectedClient(cluster, random).put(deposed, () => undefined);
    scene.drain();
  }
  scene.until("another node leads", () => cluster.leader !== null && cluster.leader !== deposed);
  const follower = cluster.leader === second ? third : second;
  scene.write([0], 2);
  const { log } = follower.state;
  const index = random.integer(first, Math.max(first, Math.min(first + 2, deposed.state.log.lastIndex)));
  scene.until("the follower has stored the entry", () => Math.min(log.appliedIndex, log.stableIndex) >= index);

  follower.disk.corruptEntry(index, random);
  scene.connectOnly(star(follower, cluster.hosts));
  const { repaired } = scene.scrub(follower);
  check(repaired > 0, "V7", () => `the scrub of n${follower.id} has not found the corrupt entry ${index}`);
}

/** One disk has corrupt values in several spaces, which have different numbers of segments. One pass must repair all. */
export function scrubSpaces(scene: Scene): void {
  const { cluster, random } = scene;
  scene.allowCopies();
  const groups = [0, ...createSpaces(scene, random.integer(2, 3))];
  for (const group of groups) scene.leaderOf(group);
  scene.write(groups, 3);
  scene.write([pick(random, groups.slice(0, -1))], 6);

  const host = pick(random, cluster.hosts);
  const { node, disk } = host;
  if (node === null) return;
  scene.compactLogs(host, groups);

  const states = groups.flatMap((group) => node.storeOf(group).files?.large ?? []);
  for (const large of states) {
    for (let extent = 1; extent < large.end; extent++) {
      if (large.segmentOf(extent) === 0 || happens(random, 0.5)) continue;
      const { segment, offset, length } = large.referenceOf(extent);
      const range = { offset: offset + random.integer(0, length - 1), length: 1 };
      disk.corruptRange(large.storage.segments.nameOf(segment), range);
    }
  }
  scene.scrub(host);
  for (const group of groups) checkScrubbedValues(node.storeOf(group).files?.large, disk);
}

function createSpaces(scene: Scene, count: number): readonly GroupId[] {
  const { ids } = scene.cluster;
  const groups = Array.from({ length: count }, (_, position) => position + 1);
  for (const group of groups)
    scene.leaderOf(0).propose((writer) => {
      writeSpaceChange(writer, { kind: "create", name: `s${group}`, founders: ids, voters: null, quotaBytes: 0 });
      return 1;
    });
  return groups;
}

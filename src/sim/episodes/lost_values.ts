/** A follower needs values that its own disk has lost (rules V7 and S9). */
import { check } from "../run/violation.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Host } from "../world/host.ts";
import { checkScrubbedValues } from "../world/values.ts";
import type { Scene } from "./scene.ts";

/** A search for a copy takes almost seven election timeouts to fail. The entry starts a search after its prefetch has failed. */
const searchTimeouts = 15;

/** A transaction compares a corrupt value while no request reaches a peer. Afterwards, the whole segment disappears. */
export function loseValues(scene: Scene): void {
  const { cluster, random } = scene;
  const { plan, timeline, network } = cluster;
  scene.allowCopies();
  const leader = scene.leaderOf(0);
  const follower = cluster.hosts.find((host) => host !== leader) as Host;
  const client = new DirectedClient(cluster, random);
  let isApplied = false;
  client.put(leader, () => (isApplied = true));
  scene.until("the write is applied", () => isApplied);
  scene.compactLogs(follower, [0]);

  const { node, disk } = follower;
  const large = node?.storeOf(0).files?.large;
  if (node === null || large === undefined || large.end === 1 || large.segmentOf(1) === 0) return;
  const { segment, offset } = large.referenceOf(1);
  const name = large.storage.segments.nameOf(segment);
  disk.corruptRange(name, { offset: offset + (offset % 2), length: 1 }); // the page cache hides an odd offset
  // A follower that does not acknowledge would soon get no further entries.
  client.compareValue(leader);
  const { lastIndex } = follower.state.log;
  scene.until("the follower has the transaction", () => follower.state.log.stableIndex > lastIndex);
  const reconnect = network.cuts.add(cluster.ids.map((to) => ({ from: follower.id, to })));
  cluster.runUntil(() => false, timeline.now + searchTimeouts * plan.limits.electionTimeoutMs);
  reconnect();
  const { commitIndex } = cluster.safety;
  const deadline = timeline.now + 3 * searchTimeouts * plan.limits.electionTimeoutMs;
  const hasCaughtUp = cluster.runUntil(() => node.view(0).appliedIndex >= commitIndex, deadline);
  check(hasCaughtUp, "V7", () => `n${follower.id} still waits for a value that its peers have`);

  if (!disk.hasCorruptValues || disk.folder.contentOf(name) === null) return;
  disk.folder.truncate(name, null);
  scene.scrub(follower);
  checkScrubbedValues(node.storeOf(0).files?.large, disk);
}

/** A follower is ahead of its leader, by a commit or by an announcement (rules L16 and R10). */
import { mark } from "../../lib/simulation.ts";
import { unknownFloor } from "../../raft/mod.ts";
import { featureLevels } from "../../wire/mod.ts";
import { happens, pick, shuffled } from "../run/random_draws.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Host } from "../world/host.ts";
import { electWithoutReplication } from "./comeback.ts";
import { type Scene, star } from "./scene.ts";

interface Cast {
  readonly leader: Host;
  readonly first: Host;
  readonly second: Host;
  readonly client: DirectedClient;
}

export function commitAlone(scene: Scene): void {
  const { cluster, random } = scene;
  scene.raiseLevel(featureLevels.followerCommits);
  scene.write([0], 1);
  const leader = scene.leaderOf(0);
  const [first, second] = shuffled(random, cluster.hosts).filter((host) => host !== leader) as [Host, Host];
  scene.until("all nodes are idle", () =>
    cluster.hosts.every(({ state, disk }) => disk.isIdle && state.log.commitIndex === leader.state.log.lastIndex),
  );
  const cast = { leader, first, second, client: new DirectedClient(cluster, random) };
  using cleanUp = new DisposableStack();
  for (const { disk } of [first, second]) cleanUp.defer(() => disk.release());
  pick(random, [readBesideLoneCommit, reportLoneCommit, outliveAnnouncement, restartUnnoticed])(scene, cast);
  mark("commit: a follower was ahead of its leader");
}

/** The other follower confirms the leader but stores nothing, so every kind of read meets a commit that the leader lacks. */
function readBesideLoneCommit(scene: Scene, { leader, first, second, client }: Cast): void {
  const { cluster } = scene;
  const patienceMs = cluster.plan.limits.electionTimeoutMs / 4;
  const copy = first.disk.copyFiles();
  second.disk.hang();
  scene.connectOnly([...star(leader, [second]), { from: leader.id, to: first.id }]);
  client.put(leader, () => undefined);
  scene.until("a follower is first", () => first.state.log.appliedIndex > leader.state.log.commitIndex);
  scene.connectOnly(star(leader, [second]));
  // Only the leader stores this entry, so its announcement must not pass for a commit.
  const index = leader.state.log.lastIndex + 1;
  client.put(leader, () => undefined);
  cluster.runUntil(() => (leader.node?.announcedIndex(0) ?? 0) >= index, cluster.timeline.now + patienceMs);
  client.get(second);
  // The first read starts a round, and the second has its lease.
  for (let count = 0; count < 2; count++) {
    const waiting = confirmedRounds(leader);
    client.get(leader, "lease");
    scene.until("the read is confirmed", () => confirmedRounds(leader) > waiting);
  }

  cluster.failPermanently(first);
  first.disk.replaceFiles(copy);
  cluster.resume(first);
  first.input(() => first.node?.raiseFloor(0, unknownFloor));
  scene.connectOnly(star(leader, [first, second]));
  const waiting = confirmedRounds(leader);
  scene.until("the leader is confirmed", () => confirmedRounds(leader) > waiting);
  scene.drain();
}

/** The follower's acknowledgement is lost, but it responds to the round of a read, perhaps after a restart. */
function reportLoneCommit(scene: Scene, { leader, first, second, client }: Cast): void {
  const { cluster, random } = scene;
  scene.connectOnly([{ from: leader.id, to: first.id }]);
  client.put(leader, () => undefined);
  scene.until("a follower is first", () => first.state.log.appliedIndex > leader.state.log.commitIndex);
  scene.drain();
  if (happens(random, 0.5)) {
    cluster.failPermanently(first);
    cluster.resume(first);
    scene.until("the follower has restarted", () => first.node !== null && first.disk.isIdle);
  }
  // Neither follower can acknowledge the entry again behind a write that hangs.
  for (const { disk } of [first, second]) disk.hang();
  client.put(leader, () => undefined);
  scene.connectOnly(star(leader, [first, second]));
  for (let count = 0; count < 4; count++) {
    client.get(leader);
    scene.drain();
    scene.drain();
  }
}

function confirmedRounds({ state: { role } }: Host): number {
  return role.kind === "leader" ? role.reads.confirmed.length : 0;
}

/** The entry is lost, and its announcement arrives. The next leader is slow to store its own entry at that index. */
function outliveAnnouncement(scene: Scene, { leader, first, second, client }: Cast): void {
  const index = leader.state.log.lastIndex + 1;
  scene.connectOnly([]);
  client.put(leader, () => undefined);
  scene.until("the entry has left", () => leader.state.log.writtenIndex >= index);
  scene.connectOnly([{ from: leader.id, to: first.id }]);
  const isAnnounced = ({ role } = first.state): boolean => role.kind === "follower" && role.leaderStoredIndex >= index;
  scene.until("the announcement has arrived", isAnnounced);
  electWithoutReplication(scene, { candidate: second, voters: [first], former: leader });
  second.disk.hang();
  scene.connectOnly(star(second, [first]));
  scene.until("the follower has the new entry", () => first.state.log.stableIndex >= index);
}

/** The leader announces an entry to an incarnation that has ended, and the next one stores that entry. */
function restartUnnoticed(scene: Scene, { leader, first, second, client }: Cast): void {
  const { cluster } = scene;
  const index = leader.state.log.lastIndex + 1;
  scene.connectOnly([...star(leader, [second]), { from: leader.id, to: first.id }]);
  second.disk.hang();
  cluster.failPermanently(first);
  cluster.resume(first);
  client.put(leader, () => undefined);
  const isStored = (): boolean => first.node !== null && first.state.log.stableIndex >= index;
  scene.until("the entry is announced and stored", () => isStored() && (leader.node?.announcedIndex(0) ?? 0) >= index);
  scene.drain();
}

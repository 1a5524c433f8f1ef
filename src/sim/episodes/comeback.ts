/** Leaders that are replaced while their writes are pending. */
import { happens, shuffled } from "../run/random_draws.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Host } from "../world/host.ts";
import { type Scene, star } from "./scene.ts";

/**
 * A leader with pending writes is replaced and elected again, before any of them is committed (rules C2 and C3). If its
 * rival had those entries, it keeps them. Otherwise they leave its log, and a third leader commits them: figure 8 of the
 * paper. That needs five voters.
 */
export function comeBack(scene: Scene): void {
  const { cluster, random } = scene;
  const leader = scene.leaderOf(0);
  const followers = shuffled(random, cluster.hosts).filter((host) => host !== leader);
  const [witness, ...others] = followers as [Host, ...Host[]];
  scene.connectOnly(star(leader, [witness]));
  const { term } = leader.state;
  const index = leader.state.log.lastIndex + 1;
  new DirectedClient(cluster, random).put(leader, () => undefined);
  scene.until("the witness has the write", () => witness.state.log.lastIndex >= index);
  scene.drain();

  const [newest, ...voters] = others.toSorted((a, b) => b.state.log.lastIndex - a.state.log.lastIndex);
  const rival = happens(random, 0.75) ? (newest as Host) : witness;
  electWithoutReplication(scene, { candidate: rival, voters, former: leader });
  scene.connectOnly(star(rival, [leader]));
  scene.until("the first leader has the entry of its rival", () => leader.state.log.last.term > term);
  electWithoutReplication(scene, { candidate: leader, voters, former: rival });

  const last = rival === witness ? leader : witness;
  scene.connectOnly(star(last, voters));
  scene.until("the write is applied", () => last.state.log.appliedIndex >= index);
}

/** A leader with a pending write is replaced, and returns when only a snapshot covers the index of that write (rule C2). */
export function returnAfterCompaction(scene: Scene): void {
  const { cluster, random } = scene;
  const leader = scene.leaderOf(0);
  const [second, third] = cluster.hosts.filter((host) => host !== leader) as [Host, Host];
  scene.write([0], 1);
  scene.connectOnly(star(second, [third]));
  new DirectedClient(cluster, random).put(leader, () => undefined);
  scene.drain();
  for (const host of [second, third]) host.reportDown(leader.id);
  scene.until("another node leads", () => cluster.leader !== null && cluster.leader !== leader);
  scene.write([0], 2);
  scene.compactLogs(cluster.leader ?? second, [0]);
}

/** The voters receive no message from the candidate after its request for their votes. */
export function electWithoutReplication(
  scene: Scene,
  { candidate, voters, former }: { candidate: Host; voters: readonly Host[]; former: Host },
): void {
  scene.connectOnly(star(candidate, voters));
  scene.drain(); // a message of the former leader would cancel the report
  for (const host of [candidate, ...voters]) host.reportDown(former.id);
  const hasVoted = ({ state }: Host): boolean => state.term === candidate.state.term && state.vote === candidate.id;
  scene.until(
    `n${candidate.id} has its votes`,
    () => candidate.state.role.kind === "candidate" && voters.every(hasVoted),
  );
  scene.connectOnly(voters.map(({ id }) => ({ from: id, to: candidate.id })));
  scene.until(`n${candidate.id} leads`, () => candidate.state.role.kind === "leader");
}

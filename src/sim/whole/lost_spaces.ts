/**
 * A script of the fault `old-copies`: a node returns with a copy of its disk from before it held a space (rules G7 and P18).
 * Its evidence is a health report or the directory, and the power may fail while it draws the conclusions. The checkers of
 * each group notice a leader that lacks committed entries.
 */
import { mark } from "../../lib/simulation.ts";
import type { GroupId } from "../../raft/mod.ts";
import { featureLevels, floorLevel, writeSpaceChange } from "../../wire/mod.ts";
import { MissedStepError } from "../episodes/scene.ts";
import { Director, idsOf, requestTransfer } from "../forgetting/director.ts";
import { floorOf } from "../forgetting/loss.ts";
import { hasSeenReversion } from "../forgetting/repair.ts";
import type { Script } from "../forgetting/script.ts";
import { between, happens, pick, shuffled } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";

/** Every node has sent a health report after this time. */
const reportMs = 1100;
/** How long a step of the recovery may take, in election timeouts. */
const recoveryTimeouts = 60;

export class LostSpaces {
  private readonly director: Director;
  private readonly victim: Host;
  private readonly peers: readonly Host[];
  /** Whether the cluster records the holders of its spaces. */
  private readonly hasRecords: boolean;
  /** The spaces whose only voter is the victim, and the spaces that other voters can refill. */
  private readonly own: GroupId[] = [];
  private readonly shared: GroupId[] = [];

  /** The cluster must not have started. */
  constructor(private readonly cluster: WholeCluster) {
    this.director = new Director(cluster, "lost spaces");
    const { random } = this.director;
    [this.victim, ...this.peers] = shuffled(random, cluster.hosts) as [Host, ...Host[]];
    this.hasRecords = happens(random, 0.65);
    if (!this.hasRecords) cluster.foundingLevel = floorLevel;
  }

  *play(): Script {
    const { cluster, director, victim, peers, hasRecords } = this;
    const { random } = director;
    // The other voter of two elects no leader of `default` before the victim's own spaces elect theirs.
    const isReported = !hasRecords || peers.length < 2 || happens(random, 0.5);
    yield* this.await("every node has the level", () =>
      cluster.hosts.every(({ node }) => node?.view(0).level === cluster.foundingLevel),
    );
    if (hasRecords && happens(random, 0.4)) yield* this.succeedRemovedSpace();
    if (happens(random, 0.4)) this.own.push(yield* this.found([victim]));
    const moved = happens(random, 0.4) ? yield* this.found([pick(random, peers)]) : null;
    const copy = victim.disk.copyFiles();
    if (moved !== null) yield* this.moveToVictim(moved);
    if (moved === null || happens(random, 0.5)) this.own.push(yield* this.found([victim]));
    if (happens(random, 0.6)) this.shared.push(yield* this.found(cluster.hosts));
    for (const group of [0, ...this.own, ...this.shared]) yield* director.write(group);
    yield { condition: () => false, timeoutMs: 2 * reportMs };

    director.note(`n${victim.id} returns with an old copy, which its peers ${isReported ? "report" : "cannot report"}`);
    director.switchOff([victim]);
    victim.disk.replaceFiles(copy);
    if (!isReported) {
      this.restart(peers);
      yield* director.write(0);
    }
    director.switchOn([victim]);
    if (isReported) yield* this.await("a peer reports the copy", () => this.hasEvidence());
    if (happens(random, 0.8)) yield* this.cutPowerWhileLearning();
    yield* this.checkRecovery();
  }

  private *await(description: string, condition: () => boolean): Script {
    if (!(yield* this.director.within(recoveryTimeouts, condition))) throw new MissedStepError(description);
  }

  private restart(hosts: readonly Host[]): void {
    this.director.switchOff(hosts);
    this.director.switchOn(hosts);
  }

  private *create(hosts: readonly Host[]): Script<GroupId> {
    const { director } = this;
    const group = Math.max(...director.groups) + 1;
    yield* director.createSpace(hosts, group);
    yield* this.await("the space is founded", () => director.leaderOf(group)?.node?.awaitsFounding(group) === false);
    return group;
  }

  /** The entry of a forced removal, without a seal. */
  private *remove(id: GroupId): Script {
    const { cluster, director } = this;
    const isDropped = (): boolean => cluster.hosts.every(({ node }) => node?.hasReplica(id) === false);
    for (let left = recoveryTimeouts; left > 0 && !isDropped(); left--) {
      director.leaderOf(0)?.propose((writer) => {
        writeSpaceChange(writer, { kind: "remove", id });
        return 1;
      });
      yield* director.within(1, isDropped);
    }
  }

  /** Writes from the first leader on. The directory has the record by the time a write is acknowledged. */
  private *found(hosts: readonly Host[]): Script<GroupId> {
    const { cluster, director } = this;
    const putAsLeader = (host: Host, group: GroupId): void => {
      if (!cluster.leadersOf(group).includes(host)) return;
      director.clientOf(group).put(host, () => {
        const isRecorded = host.node?.spaces.byId(group)?.holders !== null;
        check(isRecorded, "G7", () => `n${host.id} acknowledges a write in group ${group}, which is not founded`);
      });
    };
    const stops = hosts.map((host) =>
      host.node?.onChange((group) => group !== 0 && cluster.timeline.after(0, () => putAsLeader(host, group))),
    );
    const group = yield* this.create(hosts);
    for (const stop of stops) stop?.();
    yield* director.write(group);
    return group;
  }

  /** The tokens of a new space are above those of a removed one. */
  private *succeedRemovedSpace(): Script {
    const { cluster, director } = this;
    const revisionOf = (group: GroupId): number => cluster.groups.of(group).reference.store.revision;
    const removed = yield* this.found(cluster.hosts);
    yield* director.write(removed);
    yield* this.remove(removed);
    const successor = yield* this.create(cluster.hosts);
    const isAbove = revisionOf(successor) > revisionOf(removed);
    check(isAbove, "G7", () => `group ${successor} repeats the revisions of the removed group ${removed}`);
    this.shared.push(successor);
  }

  /** The former voter stays a learner, and cannot lead. */
  private *moveToVictim(group: GroupId): Script {
    const { director, victim } = this;
    const leader = director.leaderOf(group)?.node;
    const stop = leader?.onChange(() => {
      const isPromoted = leader.inspect(group).membership.voters.includes(victim.id);
      const isRecorded = leader.spaces.byId(group)?.holders?.includes(victim.id) === true;
      const isAllowed = !isPromoted || isRecorded || leader.view(0).level < featureLevels.seals;
      check(isAllowed, "G7", () => `n${victim.id} votes in group ${group}, but is no recorded holder`);
    });
    yield* director.setVoters(group, [victim]);
    stop?.();
    this.own.push(group);
  }

  private hasEvidence(): boolean {
    return this.director.groups.some((group) => floorOf(this.victim, group) !== null);
  }

  /** All machines restart, so that only the victim's disk and the directory know of the loss. */
  private *cutPowerWhileLearning(): Script {
    const { cluster, director, victim } = this;
    const { random } = director;
    const { incarnations } = victim;
    const hasFailed = (): boolean => victim.incarnations > incarnations || !victim.isUp;
    const cutPower = (): void => {
      if (!hasFailed()) director.switchOff(cluster.hosts);
    };
    const moment = pick(random, ["any write", "missing space opens", "default is refilled"] as const);
    if (moment === "any write") victim.powerCutProbability = pick(random, [0.02, 0.05, 0.2]);
    const heals: (() => void)[] = [];
    const { node } = victim;
    const stored = node?.hostedGroups ?? [];
    const stop = node?.onChange((group) => {
      if (moment === "missing space opens" && !stored.includes(group)) victim.powerCutProbability = Infinity;
      const isRefilled = node.catchUpOf(0) === "current" && node.view(0).ready;
      if (moment !== "default is refilled" || !isRefilled || heals.length > 0) return;
      // The victim cannot confirm its directory any more.
      heals.push(cluster.network.cuts.add(linksBetween([victim.id], idsOf(this.peers))));
      cluster.timeline.after(between(random, 0, 3 * director.roundMs), cutPower);
    });
    yield* this.replaceLeadersUntil(() => hasFailed() || this.hasLearned());
    stop?.();
    for (const heal of heals) heal();
    victim.powerCutProbability = 0;
    mark("floor: power fails while missing spaces are found");
    // The victim's own spaces would elect it before the directory can tell it anything.
    director.switchOff(cluster.hosts);
    director.switchOn(this.peers);
    if (this.peers.length > 1) yield* director.pause(3);
    director.switchOn([victim]);
  }

  /** A leader that has counted the lost entries ignores the victim for the rest of its term. */
  private *replaceLeadersUntil(condition: () => boolean): Script<boolean> {
    const { cluster, director, victim } = this;
    for (let left = recoveryTimeouts; left > 0 && !condition(); left--) {
      for (const group of [0, ...this.shared])
        for (const leader of cluster.leadersOf(group))
          if (hasSeenReversion(leader, group, victim.id)) this.replaceLeader(leader, group);
      yield* director.within(1, condition);
    }
    return condition();
  }

  /** One of two voters has no successor, and a restart would make it forget the victim's earlier boot count. */
  private replaceLeader(leader: Host, group: GroupId): void {
    if (this.peers.length > 1) requestTransfer(leader, group, null);
  }

  /** Whether the victim waits in its own spaces, and is a current replica of the others. */
  private hasLearned(): boolean {
    const { cluster, director, victim } = this;
    const isRefilled = (group: GroupId): boolean =>
      director.leaderOf(group) !== null &&
      victim.node?.hosts(group) === true &&
      victim.node.catchUpOf(group) === "current" &&
      victim.node.view(group).appliedIndex >= cluster.groups.of(group).safety.commitIndex;
    return this.own.every((group) => floorOf(victim, group) !== null) && [0, ...this.shared].every(isRefilled);
  }

  /** The removal of the victim's own spaces ends its wait. */
  private *checkRecovery(): Script {
    const { cluster, director, victim } = this;
    const hasLearned = yield* this.replaceLeadersUntil(() => this.hasLearned());
    check(hasLearned, "I12", () => `n${victim.id} has not recovered from its loss, although all nodes run`);
    mark("floor: of a space's only voter");
    yield* director.pause(3);
    const hasAlarm = (): boolean => victim.node?.health.status().alarms.some(({ kind }) => kind === "ROLLBACK") ?? true;
    check(hasAlarm(), "P18", () => `n${victim.id} has lost a space, and raises no alarm`);
    for (const group of this.shared) yield* director.write(group);
    for (const group of this.own) yield* this.remove(group);
    const hasEnded = yield { condition: () => !hasAlarm(), timeoutMs: 10 * reportMs + cluster.plan.faultsMs };
    check(hasEnded, "I12", () => `the alarm of n${victim.id} outlasts the removal of its lost spaces`);
  }
}

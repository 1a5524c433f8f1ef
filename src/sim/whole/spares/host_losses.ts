/**
 * The fault "spares": a cluster with spares and two more spaces loses hosts or their disks for about as long as `replace_voter_after`,
 * while other faults strike and the operator moves a space. The cluster is separate from that of the other clients of a seed, because a
 * replacement takes longer than their whole run.
 */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import { isJoint, type NodeId, sameIds } from "../../../raft/mod.ts";
import { defaultSegmentLimits } from "../../../storage/mod.ts";
import { sparesIn } from "../../../store/groups/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { startFaults } from "../../faults/start_faults.ts";
import type { FaultName, Plan } from "../../run/plan.ts";
import { between, happens, pick, sample, streamOf } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { serverOf } from "../../world/incarnation.ts";
import { linksBetween } from "../../world/links.ts";
import { healthyConditions } from "../../world/network.ts";
import { Session } from "../clients/session.ts";
import { wholeFaults } from "../faults.ts";
import { recoveryMs } from "../world/whole_cluster.ts";
import { replaceAfterMs, type SpareCluster } from "./spare_cluster.ts";

/** The faults of the seed that also strike this cluster, in bursts that leave a leader time to observe a silence. */
const sharedFaults: readonly FaultName[] = [
  "loss",
  "delays",
  "partitions",
  "one-way",
  "crashes",
  "kills",
  "pauses",
  "transfers",
];
const spaceNames = [defaultSpace, "following", "placed"];
/** The mean latency of a disk that lags, but must keep its vote. */
const slowWriteMs = 400;

/** Three voters, or five, and one or two spares. */
export function sparePlanOf(plan: Plan): Plan {
  const faults = new Map([...plan.faults].filter(([name]) => sharedFaults.includes(name)));
  const limits = { ...plan.limits, electionTimeoutMs: 1000, heartbeatMs: 310 };
  const values = { ...plan.values, limits: defaultSegmentLimits };
  const joiners = pick(streamOf(plan.seed, "number of spares"), [1, 1, 2]);
  return { ...plan, nodes: plan.nodes > 3 ? 5 : 3, joiners, faults, limits, values };
}

/** Each begins an outage, and returns the function that ends it. */
const outages = {
  "is down"(cluster, host) {
    cluster.switchedOff.add(host);
    if (host.isUp) host.crash();
    return () => {
      cluster.switchedOff.delete(host);
      cluster.restart(host);
    };
  },
  "is cut off": (cluster, host) => cluster.network.cuts.add(linksBetween([host.id], cluster.ids)),
  "is paused"(_, host) {
    if (host.isUp) host.sleep();
    return () => host.wakeUp();
  },
  "has a hung disk": (cluster, host) => cluster.hangDisk(host),
  "has a slow disk"({ plan }, { disk }) {
    disk.latencyFactor = slowWriteMs / Math.max(1, plan.writeMs);
    return () => (disk.latencyFactor = 1);
  },
} satisfies Record<string, (cluster: SpareCluster, host: Host) => () => void>;

export class HostLosses {
  private readonly random: Random;
  private readonly sessions: readonly Session[];
  private readonly operator: Session;

  constructor(private readonly cluster: SpareCluster) {
    this.random = streamOf(cluster.plan.seed, "host losses");
    const newSession = (name: string, space: string): Session =>
      new Session(cluster, name, { user: null, space, timeoutMs: 3000 });
    this.operator = newSession("operator", defaultSpace);
    this.sessions = spaceNames.map((space) => newSession(`writer in ${space}`, space));
  }

  async run(): Promise<void> {
    await this.setUp();
    await Promise.all([this.loseHosts(), this.loseHosts(), this.disturb()]);
    await this.checkSettled();
    if (happens(this.random, 0.3)) await this.checkSharedDisk();
    await this.checkReplacement();
  }

  private async setUp(): Promise<void> {
    const { cluster } = this;
    const { admin } = this.operator.library;
    cluster.start();
    await this.insist("turn the setting on", () =>
      admin.changeSettings({ replace_voter_after: `${replaceAfterMs}ms` }),
    );
    const voters = sample(this.random, cluster.ids, 3);
    await this.insist("create a space", () => admin.createSpace({ name: "following" }));
    await this.insist("create a space", () => admin.createSpace({ name: "placed", voters }));
    for (const host of cluster.machines.slice(cluster.plan.nodes)) {
      await this.insist(`add n${host.id}`, () => admin.addLearner(serverOf(host.id)));
      cluster.stateOf(host).joined = cluster.ids.map(serverOf);
      cluster.join(host);
    }
    await this.write();
    await cluster.sleep(between(this.random, 0, replaceAfterMs));
  }

  /** Two of these run at once, so a majority is sometimes lost. */
  private async loseHosts(): Promise<void> {
    const { cluster, random } = this;
    await cluster.sleep(between(random, 0, 2 * replaceAfterMs));
    const host = cluster.victim(random);
    const name = pick(random, Object.keys(outages) as readonly (keyof typeof outages)[]);
    const durationMs = replaceAfterMs * between(random, 0.5, 3);
    cluster.trace.note(host.id, () => `fault: n${host.id} ${name} for ${Math.round(durationMs)} ms`);
    const end = outages[name](cluster, host);
    await Promise.all([cluster.sleep(durationMs), this.tryWrite(pick(random, spaceNames))]);
    end();
  }

  /** A replacement takes milliseconds, so the other faults and the operator start with the first one. */
  private async disturb(): Promise<void> {
    const { cluster, random } = this;
    const { plan } = cluster;
    await Promise.race([cluster.firstReplacement.promise, cluster.sleep(between(random, 1, 4) * replaceAfterMs)]);
    const { leader } = cluster;
    await cluster.sleep(between(random, 0, 4 * plan.delayMs));
    if (happens(random, 0.4) && leader?.isUp === true) leader.crash();
    const endFaults = startFaults(
      cluster,
      plan,
      wholeFaults(() => undefined),
    );
    const voters = sample(random, cluster.membership.voters, 3);
    if (happens(random, 0.3)) cluster.movedByOperator.add("placed");
    const moving =
      cluster.movedByOperator.has("placed") &&
      this.operator.library.admin.changeSpace("placed", { voters }).catch(asProaError);
    await Promise.all([moving, cluster.sleep(plan.faultsMs)]);
    endFaults();
    cluster.network.conditions = healthyConditions(plan.delayMs);
  }

  /** With all hosts back, the cluster has as many voters as before, every space has followed, and nothing changes. */
  private async checkSettled(): Promise<void> {
    const { cluster } = this;
    await this.write();
    await cluster.eventually(
      () => this.isSettled(),
      "U25",
      () => "a space lacks a voter or a spare",
    );
    cluster.movedByOperator.clear();
    const { replacements } = cluster;
    await cluster.sleep(replaceAfterMs + 1000);
    check(cluster.replacements === replacements, "U24", () => "a voter was replaced although all nodes are up");
    const { voters, learners } = cluster.membership;
    const isComplete = voters.length === cluster.plan.nodes && learners.length === cluster.plan.joiners;
    check(isComplete, "U22", () => `the voters are ${voters.join()}, and the learners ${learners.join()}`);
  }

  /** All voters share a disk that hangs. The spares have their own, but no voter is worse than another. */
  private async checkSharedDisk(): Promise<void> {
    const { cluster } = this;
    const { replacements, membership } = cluster;
    const ends = membership.voters.map((id) => cluster.hangDisk(cluster.host(id)));
    await Promise.all([cluster.sleep(2 * replaceAfterMs), ...spaceNames.map((space) => this.tryWrite(space))]);
    for (const end of ends) end();
    await this.checkSettled();
    check(cluster.replacements === replacements, "U24", () => "a voter was replaced although all disks hung");
  }

  /** A voter or its disk is lost for good. All spaces get the spare, and then tolerate the loss of another voter. */
  private async checkReplacement(): Promise<void> {
    const { cluster, random } = this;
    const lost = pick(random, cluster.membership.voters);
    const placed = this.placedVoters();
    const { completions } = cluster;
    const isHung = happens(random, 0.5);
    if (isHung) cluster.hangDisk(cluster.host(lost));
    else cluster.failPermanently(cluster.host(lost));
    await Promise.all([
      happens(random, 0.5) && this.checkReturningSpares(),
      isHung && this.tryWrite(pick(random, placed.includes(lost) ? spaceNames : spaceNames.slice(0, -1))),
    ]);
    // The spare cannot vote twice in a space that has it already.
    const mayKeep = placed.some((id) => cluster.membership.learners.includes(id));
    const isReplaced = (): boolean =>
      !cluster.membership.voters.includes(lost) && (mayKeep || !this.placedVoters().includes(lost)) && this.isSettled();
    // After slow writes, a node reports its own stall only after twenty election timeouts.
    const timeoutMs = recoveryMs + (isHung ? 20 * cluster.plan.limits.electionTimeoutMs : 0);
    await cluster.eventually(isReplaced, "U25", () => `no spare has replaced n${lost} in every space`, timeoutMs);
    const isReported = (): boolean => mayKeep || cluster.completions > completions;
    await cluster.eventually(isReported, "U26", () => `the replacement of n${lost} was not reported`);
    if (!mayKeep) cluster.failPermanently(cluster.host(pick(random, cluster.membership.voters)));
    await this.write();
  }

  /** While a voter is lost, the spares or their disks fail and return. They must prove stable before one of them is promoted. */
  private async checkReturningSpares(): Promise<void> {
    const { cluster } = this;
    const { replacements, membership } = cluster;
    const name = pick(this.random, ["is cut off", "has a hung disk"] as const);
    const ends = membership.learners.map((id) => outages[name](cluster, cluster.host(id)));
    // An idle spare notices its disk only when the leader tests it.
    await cluster.sleep(name === "is cut off" ? replaceAfterMs : 3 * replaceAfterMs);
    for (const end of ends) end();
    if (name === "is cut off") await cluster.sleep(replaceAfterMs - 500);
    check(
      cluster.replacements === replacements,
      "U24",
      () => "a spare was promoted during or right after its own outage",
    );
  }

  private placedVoters(): readonly NodeId[] {
    return this.cluster.leader?.node?.spaces.named("placed")?.voters ?? [];
  }

  /** Whether every space has its voters, and replicates to all learners of the cluster. */
  private isSettled(): boolean {
    const { membership, groups, leader } = this.cluster;
    const node = leader?.node ?? null;
    if (node === null || isJoint(membership) || !sameIds(sparesIn(node.records), membership.learners)) return false;
    return node.spaces.list.every(({ id, voters }) => {
      const own = groups.of(id).safety.configurations.current.membership;
      const hasSpares = membership.learners.every((spare) => [...own.voters, ...own.learners].includes(spare));
      return !isJoint(own) && hasSpares && sameIds(own.voters, voters ?? membership.voters);
    });
  }

  private async write(): Promise<void> {
    const put = ({ library, space }: Session): Promise<void> =>
      this.insist(`write in ${space}`, () => library.put("k", "v"));
    await Promise.all(this.sessions.map(put));
  }

  /** A disk shows that it hangs only when it is written to. The write may fail. */
  private async tryWrite(name: string): Promise<void> {
    const session = this.sessions.find(({ space }) => space === name);
    await session?.library.put("k", "v").catch(asProaError);
  }

  private async insist(description: string, run: () => Promise<unknown>): Promise<void> {
    const { cluster } = this;
    for (const deadline = cluster.timeline.now + recoveryMs; ; await cluster.sleep(200)) {
      const result = await run().catch(asProaError);
      if (!(result instanceof ProaError)) return;
      check(cluster.timeline.now < deadline, "U8", () => `cannot ${description}: ${result.message}`);
    }
  }
}

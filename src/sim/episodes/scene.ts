/** The cluster of one episode, whose script advances time event by event and decides which links work. */
import type { Random } from "../../lib/random.ts";
import type { GroupId } from "../../raft/mod.ts";
import { floorLevel } from "../../wire/mod.ts";
import { streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import { type Cluster, eventsMax } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { type Link, linksBetween, linksWhere } from "../world/links.ts";

/** The run has left the script, for example because another node won an election. That violates no invariant. */
export class MissedStepError extends Error {
  override readonly name = "MissedStepError";
}

/** How long a step may take, in election timeouts. */
const stepTimeouts = 8;
const scrubTimeouts = 60;

export class Scene {
  readonly random: Random;
  /** Undoes the last {@link connectOnly}. */
  heal: () => void = () => undefined;

  constructor(readonly cluster: Cluster) {
    this.random = streamOf(cluster.plan.seed, "episode");
  }

  /** Returns directly after the event that makes the condition true. Throws {@link MissedStepError} if none does. */
  until(description: string, condition: () => boolean): void {
    const { timeline, plan } = this.cluster;
    const deadline = timeline.now + stepTimeouts * plan.limits.electionTimeoutMs;
    while (!condition()) {
      if (!timeline.step(deadline)) throw new MissedStepError(description);
      check(timeline.count < eventsMax, "storm", () => `the run did not end after ${eventsMax} events`);
    }
  }

  /** Lets the messages in flight arrive. */
  drain(): void {
    const { timeline, plan } = this.cluster;
    this.cluster.runUntil(() => false, timeline.now + 2 * (plan.delayMs + plan.turnMs));
  }

  /** Cuts all other links. */
  connectOnly(links: readonly Link[]): void {
    const { ids, network } = this.cluster;
    this.heal();
    this.heal = network.cuts.add(
      linksWhere(ids, ({ from, to }) => !links.some((link) => link.from === from && link.to === to)),
    );
  }

  /** Waits for a leader that all nodes follow. */
  leaderOf(group: GroupId): Host {
    const { cluster } = this;
    const follows = ({ node }: Host): boolean =>
      node?.hosts(group) === true && node.view(group).ready && node.view(group).leader === cluster.leaderOf(group)?.id;
    this.until(`group ${group} has a leader`, () => cluster.hosts.every(follows));
    return cluster.leaderOf(group) as Host;
  }

  /** Raises the feature level to the floor, so that large values move to segments. */
  allowCopies(): void {
    this.raiseLevel(floorLevel);
  }

  raiseLevel(level: number): void {
    const { cluster } = this;
    this.leaderOf(0);
    cluster.raiseLevel(level);
    const hasLevel = ({ node }: Host): boolean => node?.view(0).level === level;
    this.until("the feature level has risen", () => cluster.hosts.every(hasLevel));
  }

  /** Makes `count` writes in each group, one after another. */
  write(groups: readonly GroupId[], count: number): void {
    const { cluster, random } = this;
    for (let left = count; left > 0; left--) {
      let applied = 0;
      for (const group of groups) {
        const leader = cluster.leaderOf(group);
        if (leader !== null) new DirectedClient(cluster, random, group).put(leader, () => applied++);
      }
      this.until("the writes are applied", () => applied === groups.length);
    }
  }

  /** Afterwards the values are durable and the log no longer holds them, so only a read of a value meets its corruption. */
  compactLogs(host: Host, groups: readonly GroupId[]): void {
    const { node, disk } = host;
    const isCurrent = (group: GroupId): boolean =>
      node?.view(group).appliedIndex === this.cluster.groups.of(group).safety.commitIndex;
    this.until("the node has applied all writes", () => groups.every(isCurrent));
    for (const group of groups) host.input(() => node?.compactLog(group));
    this.until("the snapshots are stored", () => groups.every((group) => node?.inspect(group).snapshot !== null));
    this.until("the disk is idle", () => disk.isIdle);
  }

  /** Each corrupt part of the disk must have an intact copy on a connected peer, so the pass must repair all of them. */
  scrub(host: Host): { readonly repaired: number } {
    const { timeline, plan } = this.cluster;
    const passes: { readonly repaired: number; readonly unrepaired: number }[] = [];
    host.input(() => host.node?.integrity.scrub("episode", (pass) => passes.push(pass)));
    this.cluster.runUntil(() => passes.length > 0, timeline.now + scrubTimeouts * plan.limits.electionTimeoutMs);
    const [pass] = passes;
    check(pass !== undefined, "V7", () => `the scrub of n${host.id} has not ended`);
    check(pass.unrepaired === 0, "V7", () => `the scrub of n${host.id} has not used the intact copies of its peers`);
    return pass;
  }
}

/** The links between `center` and each of `others`, in both directions. */
export function star(center: Host, others: readonly Host[]): readonly Link[] {
  return linksBetween(
    [center.id],
    others.map(({ id }) => id),
  );
}

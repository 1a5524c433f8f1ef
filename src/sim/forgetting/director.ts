/** The steps from which the scripts about forgetting are made. A step repeats its request until the request takes effect. */
import type { Random } from "../../lib/random.ts";
import { type GroupId, type Millis, type NodeId, sameIds } from "../../raft/mod.ts";
import { type SpaceChange, writeSpaceChange } from "../../wire/mod.ts";
import { levelOf } from "../run/plan.ts";
import { MissedStepError } from "../episodes/scene.ts";
import { between, streamOf } from "../run/random_draws.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import type { Script } from "./script.ts";

/** The group of the first space that the scripts create. */
export const spaceGroup: GroupId = 1;

const attemptsMax = 8;
/** How long one attempt may take, in election timeouts. */
const attemptTimeouts = 3;

export class Director {
  readonly random: Random;

  constructor(
    readonly cluster: Cluster,
    name: string,
  ) {
    this.random = streamOf(cluster.plan.seed, name);
  }

  /** The groups that any node has founded. */
  get groups(): readonly GroupId[] {
    return Array.from(this.cluster.groups.all, ({ group }) => group);
  }

  /** Roughly how long an election or a write takes. */
  get roundMs(): Millis {
    const { delayMs, writeMs, turnMs } = this.cluster.plan;
    return 4 * (delayMs + writeMs + turnMs);
  }

  note(text: string): void {
    this.cluster.trace.note(text.length, () => `script: ${text}`);
  }

  /** Returns false if the condition does not hold within this many election timeouts. */
  *within(timeouts: number, condition: () => boolean): Script<boolean> {
    return yield { condition, timeoutMs: timeouts * this.cluster.plan.limits.electionTimeoutMs };
  }

  *pause(timeouts: number): Script {
    yield* this.within(timeouts, () => false);
  }

  /** Pauses for a random part of this many rounds. */
  *pauseUpTo(rounds: number): Script {
    yield { condition: () => false, timeoutMs: between(this.random, 0, rounds * this.roundMs) };
  }

  /** Throws {@link MissedStepError} if no attempt succeeds. `request` gets the current leader of `group`. */
  private *achieve(
    description: string,
    group: GroupId,
    { request, isDone }: { readonly request: (leader: Host) => void; readonly isDone: () => boolean },
  ): Script {
    this.note(description);
    for (let attempt = 0; attempt < attemptsMax && !isDone(); attempt++) {
      yield* this.within(attemptTimeouts, () => this.leaderOf(group) !== null);
      const leader = this.leaderOf(group);
      if (leader === null) continue;
      request(leader);
      yield* this.within(attemptTimeouts, isDone);
    }
    if (!isDone()) throw new MissedStepError(description);
  }

  /** The leader, once it has committed an entry of its term. */
  leaderOf(group: GroupId): Host | null {
    const leader = this.cluster.leaderOf(group);
    return leader?.node?.view(group).ready === true ? leader : null;
  }

  *raiseLevel(level = levelOf(this.cluster.plan)): Script {
    const { cluster } = this;
    yield* this.achieve("raise the feature level", 0, {
      request: () => cluster.raiseLevel(level),
      isDone: () => cluster.hosts.every(({ node }) => (node?.view(0).level ?? 0) >= level),
    });
  }

  /** Ends once a client has the acknowledgement of a put. */
  *write(group: GroupId): Script {
    let isApplied = false;
    yield* this.achieve(`write in group ${group}`, group, {
      request: (leader) => this.clientOf(group).put(leader, () => (isApplied = true)),
      isDone: () => isApplied,
    });
  }

  /** Ends once a client has a new lease. */
  *grantLease(group: GroupId): Script {
    let isApplied = false;
    yield* this.achieve(`grant a lease in group ${group}`, group, {
      request: (leader) => this.clientOf(group).grantLease(leader, () => (isApplied = true)),
      isDone: () => isApplied,
    });
  }

  clientOf(group: GroupId): DirectedClient {
    return new DirectedClient(this.cluster, this.random, group);
  }

  *moveLeader(group: GroupId, to: Host): Script {
    yield* this.achieve(`make n${to.id} the leader of group ${group}`, group, {
      request: (leader) => requestTransfer(leader, group, to.id),
      isDone: () => this.leaderOf(group) === to,
    });
  }

  *createSpace(hosts: readonly Host[], group = spaceGroup): Script {
    const founders = idsOf(hosts);
    yield* this.achieve(`create a space on n${founders.join(", n")}`, 0, {
      request: (leader) =>
        changeSpace(leader, { kind: "create", name: `s${group}`, founders, voters: founders, quotaBytes: 0 }),
      isDone: () => this.leaderOf(group) !== null,
    });
  }

  /** Ends once the new configuration is committed. The former voters of `default` become learners. */
  *setVoters(group: GroupId, hosts: readonly Host[]): Script {
    const voters = idsOf(hosts);
    yield* this.achieve(`make n${voters.join(", n")} the voters of group ${group}`, 0, {
      request: (leader) => requestVoters(leader, group, voters),
      isDone: () => {
        const { membership } = this.cluster.groups.of(group).safety.configurations.current;
        return membership.outgoing.length === 0 && sameIds(membership.voters, voters);
      },
    });
  }

  /** Cuts the power of machines, which stay down until {@link switchOn}. */
  switchOff(hosts: readonly Host[]): void {
    for (const host of hosts) this.cluster.failPermanently(host);
  }

  switchOn(hosts: readonly Host[]): void {
    for (const host of hosts) this.cluster.resume(host);
  }
}

export function idsOf(hosts: readonly Host[]): readonly NodeId[] {
  return hosts.map(({ id }) => id).sort((a, b) => a - b);
}

export function requestTransfer(leader: Host, group: GroupId, to: NodeId | null): void {
  leader.request((node, onResponse) => node.transferLeader(group, to, onResponse));
}

/** `leader` leads `default`. */
export function requestVoters(leader: Host, group: GroupId, voters: readonly NodeId[]): void {
  if (group !== 0) return changeSpace(leader, { kind: "change", id: group, voters });
  leader.request((node, onResponse) =>
    node.changeMembership(0, { kind: "set", voters, demote: true }, { plan: false }, onResponse),
  );
}

function changeSpace(leader: Host, change: SpaceChange): void {
  leader.propose((writer) => {
    writeSpaceChange(writer, change);
    return 1;
  });
}

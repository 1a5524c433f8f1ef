/** What clients can expect once the faults have ended, and while a fault lasts that a cluster is meant to tolerate. */
import type { Host } from "../../world/host.ts";
import { Session } from "../clients/session.ts";
import type { Random } from "../../../lib/random.ts";
import { rootOnly } from "./access.ts";
import { type WholeCluster, recoveryMs } from "../world/whole_cluster.ts";
import { streamOf, pick, happens } from "../../run/random_draws.ts";
import { type ProtocolName, plainCall, protocolNames, protocols, makeCall } from "../clients/caller.ts";
import { check } from "../../run/violation.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import type { FaultName } from "../../run/plan.ts";
import { type CallRecord, nameOf } from "./calls.ts";
import { linksBetween } from "../../world/links.ts";
import { shiftWallClock, moveToNewAddress, slowDown } from "../faults.ts";
import { transferLeader } from "../../faults/leadership_faults.ts";
import { membersAmong } from "../../checks/healed_cluster.ts";
import { asProaError } from "../../../lib/errors.ts";

/** How long a call may still wait once its node knows a working leader. */
const failoverMs = 2500;
/** By then, a node knows that it has lost contact. */
const detectionMs = 4000;

/** A fault that lasts. */
interface LastingFault {
  /** The node that is out of service, if any. */
  readonly lost?: Host;
  /** Whether the other nodes may be unable to serve too. They must then say so. */
  readonly mayDisable?: boolean;
  readonly undo: () => void;
}

export class Availability {
  private readonly random: Random;
  private readonly probes = new Map<string, Session>();

  constructor(private readonly cluster: WholeCluster) {
    this.random = streamOf(cluster.plan.seed, "availability");
  }

  /** The members that are in service. */
  private get members(): readonly Host[] {
    return membersAmong(this.cluster.hosts, this.cluster.safety.configurations.current.membership);
  }

  /** Every node completes a write and a read, over some protocol and in some space. */
  async checkRecovery(): Promise<void> {
    const { cluster, random } = this;
    const deadline = cluster.timeline.now + recoveryMs;
    const succeed = async (protocol: ProtocolName, host: Host, space: string): Promise<void> => {
      const probe = this.probe(protocol, host, space);
      for (const operation of ["put", "get"] as const) {
        for (
          let error;
          (error = await makeCall(probe, plainCall(protocol, operation), host)) !== null && this.members.includes(host);
          await cluster.sleep(200)
        ) {
          const { message } = error;
          check(
            cluster.timeline.now < deadline,
            "U8",
            () => `a ${operation} by ${probe.name} still fails after ${recoveryMs} ms: ${message}`,
          );
          await probe.onError(error);
        }
      }
    };
    const { spaces } = cluster.ledger;
    await Promise.all(
      this.members.map((host, at) =>
        succeed(pick(random, protocolNames), host, spaces[(at + cluster.plan.seed) % spaces.length] ?? defaultSpace),
      ),
    );
  }

  /** Every replica applies what was committed before this call, although clients may keep writing. */
  async checkCatchUp(): Promise<void> {
    const { cluster } = this;
    const target = cluster.ledger.appliedIndex;
    const lagging = (): Host | undefined => this.members.find(({ node }) => (node?.view(0).appliedIndex ?? 0) < target);
    await cluster.eventually(
      () => lagging() === undefined,
      "U8",
      () => `n${lagging()?.id} has not reached index ${target} after ${recoveryMs} ms`,
    );
  }

  /** Call it once the clients have stopped. */
  async checkLeaks(): Promise<void> {
    const leak = (): string | undefined => this.members.map((host) => host.leakOf()).find((text) => text !== null);
    await this.cluster.eventually(
      () => leak() === undefined,
      "I14",
      () => `${leak()} without clients`,
    );
    const keeper = (): Host | undefined => this.members.find(({ node }) => (node?.orders.bytes ?? 0) > 0);
    await this.cluster.eventually(
      () => keeper() === undefined,
      "I18",
      () => `n${keeper()?.id} keeps orders by creation without clients`,
    );
  }

  /** Lets one fault of the plan last, and checks the nodes that it does not hit. */
  async checkLastingFault(): Promise<void> {
    const { cluster, random } = this;
    const candidates = Object.entries(lastingFaults).filter(([name]) => cluster.plan.faults.has(name as FaultName));
    if (cluster.hosts.some(({ isLost }) => isLost)) return; // it may still need the other nodes for a repair
    if (candidates.length === 0 || happens(random, 0.6)) return;
    // A graceful stop that began during the faults may still be draining.
    const isStopping = (host: Host): boolean => cluster.wholeNodeOf(host)?.isStopping === true;
    const isSettled = (): boolean => this.leaderOf(this.members) !== null && !this.members.some(isStopping);
    if (!(await cluster.until(isSettled))) return;
    const [name, start] = pick(random, candidates);
    const victim = happens(random, 0.7) ? (cluster.leader ?? pick(random, this.members)) : pick(random, this.members);
    const isSpare = cluster.survives((host) => host === victim || !this.members.includes(host));
    if (!isSpare || this.members.length < 2) return;
    cluster.trace.note(victim.id, () => `lasting fault: ${name} at n${victim.id}`);
    const startedAt = cluster.timeline.now;
    // These may have run into a connection that an earlier fault has left silent.
    const earlier = new Set(cluster.calls.pending);
    const fault = await start(cluster, victim);
    const others = this.members.filter((host) => host !== fault.lost);
    let isOver = false;
    const keepWriting = async (host: Host): Promise<void> => {
      for (; !isOver; await cluster.sleep(name === "slow-links" ? 50 : 500))
        await makeCall(this.probe("rest", host, defaultSpace, 10_000), plainCall("rest", "put"), host);
    };
    for (const host of others) cluster.spawn(keepWriting(host));
    if (fault.mayDisable === true) await cluster.sleep(detectionMs);
    else await this.checkFailover(others, (record) => !earlier.has(record) && record.call.host !== victim);
    const hasNoticed = cluster.timeline.now - startedAt >= detectionMs;
    await Promise.all(
      (hasNoticed ? this.members : others).map((host) =>
        this.checkReadiness(host, host !== fault.lost && fault.mayDisable !== true),
      ),
    );
    if (fault.lost === undefined || name === "slow-links") await this.checkCatchUp();
    isOver = true;
    fault.undo();
  }

  /** The leader that all of `hosts` follow, if it is one of them. */
  private leaderOf(hosts: readonly Host[]): Host | null {
    const { leader } = this.cluster;
    const isFollowed = hosts.every(({ node }) => node?.view(0).ready === true && node.view(0).leader === leader?.id);
    return leader !== null && hosts.includes(leader) && isFollowed ? leader : null;
  }

  /** The nodes elect a leader, and no call keeps waiting for the old one. */
  private async checkFailover(hosts: readonly Host[], isChecked: (call: CallRecord) => boolean): Promise<void> {
    const { cluster } = this;
    await cluster.eventually(
      () => this.leaderOf(hosts) !== null,
      "U8",
      () => `a majority has no leader after ${recoveryMs} ms`,
    );
    const waiting = [...cluster.calls.pending]
      .filter(isChecked)
      .filter(
        ({ call, space }) =>
          space === defaultSpace && call.needs !== rootOnly && hosts.some((host) => host === call.host),
      );
    const stuck = (): CallRecord | undefined => waiting.find((call) => cluster.calls.pending.has(call));
    // A connection between two nodes may still be silent, which only a timeout reveals.
    if (cluster.plan.faults.has("silence")) return;
    await cluster.until(() => stuck() === undefined, failoverMs);
    const call = stuck();
    check(call === undefined, "U8", () => `${call && nameOf(call)} still waits ${failoverMs} ms after the election`);
  }

  /** A node that says that it is ready completes a write. */
  private async checkReadiness(host: Host, mustBeReady: boolean): Promise<void> {
    const probe = this.probe("rest", host, defaultSpace);
    const ask = () => probe.http(host, { method: "GET", path: "/readyz" }).then(() => null, asProaError);
    const deadline = this.cluster.timeline.now + (this.cluster.plan.faults.has("silence") ? recoveryMs : failoverMs);
    let reason = await ask();
    while (reason !== null && mustBeReady && this.cluster.timeline.now < deadline)
      reason = await this.cluster.sleep(200).then(ask);
    check(reason === null || !mustBeReady, "U8", () => `n${host.id} is not ready: ${reason?.message}`);
    const error = reason === null ? await makeCall(probe, plainCall("rest", "put"), host) : null;
    check(error === null, "U11", () => `n${host.id} is ready, but a write fails: ${error?.message}`);
  }

  private probe(protocol: ProtocolName, host: Host, space: string, timeoutMs = 3000): Session {
    const name = `the ${protocol} probe of n${host.id} in ${space}`;
    const options = { user: "root", space, timeoutMs, ...protocols[protocol].options } as const;
    const probe = this.probes.get(`${name} ${timeoutMs}`) ?? new Session(this.cluster, name, options);
    this.probes.set(`${name} ${timeoutMs}`, probe);
    return probe;
  }
}

type StartFault = (cluster: WholeCluster, victim: Host) => LastingFault | Promise<LastingFault>;

const lastingFaults: Partial<Record<FaultName, StartFault>> = {
  pauses(_, lost) {
    lost.sleep();
    return { lost, undo: () => lost.wakeUp() };
  },
  partitions({ network, sockets, ids }, lost) {
    const undos = [network.cuts, sockets.blocked].map((set) => set.add(linksBetween([lost.id], ids)));
    return { lost, undo: () => undos.forEach((undo) => undo()) };
  },
  ports: ({ sockets, ids }, victim) => ({
    mayDisable: true,
    undo: sockets.blocked.add(linksBetween([victim.id], ids)),
  }),
  // Nodes must tolerate a few minutes.
  "wall-clocks": (cluster, victim) => ({
    undo: shiftWallClock(cluster, victim, victim.id % 2 === 0 ? 120_000 : -120_000),
  }),
  // The node returns at a new address, and leads again.
  async moves(cluster, victim) {
    moveToNewAddress(cluster, victim, 0);
    const leadsAgain = (): boolean => {
      if (cluster.leader !== null && cluster.leader !== victim && victim.node?.view(0).ready === true)
        transferLeader(cluster.leader, victim.id);
      return cluster.leader === victim;
    };
    await cluster.until(leadsAgain, recoveryMs / 5);
    return { undo: () => undefined };
  },
  // The node misses enough to need a snapshot, and gets it over a slow link.
  async "slow-links"(cluster, lost) {
    const heal = cluster.network.cuts.add(linksBetween([lost.id], cluster.ids));
    const needed = lost.state.log.lastIndex + 1;
    const writer = new Session(cluster, "writer", { user: "root", space: defaultSpace, timeoutMs: 1000 });
    for (let writes = 0; writes < 100 && (cluster.leader?.state.log.firstIndex ?? 0) <= needed; writes++)
      await makeCall(writer, plainCall("library", "put"), lost).then(() => cluster.sleep(20));
    heal();
    return { lost, undo: slowDown(cluster, lost.id) };
  },
};

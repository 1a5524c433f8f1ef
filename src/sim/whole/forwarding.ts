/** The fault "disconnects": connections break while they carry requests, and clients write through nodes that must forward. */
import { asProaError } from "../../lib/errors.ts";
import type { Random } from "../../lib/random.ts";
import { defaultSpace } from "../../wire/mod.ts";
import { between, happens, pick, sample, streamOf, waitMs } from "../run/random_draws.ts";
import type { Host } from "../world/host.ts";
import type { CallDraw } from "./calls/draws.ts";
import { otherSpace } from "./checks/ledger.ts";
import { type ProtocolName, drawRepertoire, makeCall, plainCall, protocolNames, protocols } from "./clients/caller.ts";
import { Session } from "./clients/session.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";

interface Caller {
  readonly session: Session;
  readonly put: CallDraw;
  readonly repertoire: readonly CallDraw[];
}

/** The mean number of calls during the faults, and the number of calls on the healed cluster. */
const callCounts = { duringFaults: 15, healed: 44 };
/** The next call begins after this time at the latest. */
const patienceMs = 120;
/** The other protocols choose a node themselves, which is mostly the leader. */
const weightedProtocols = [...protocolNames, "rest", "rest", "etcd", "etcd"] as const;

/**
 * Messages trigger the breaks, because a break at a random time mostly hits an idle connection. Each end notices after its
 * own delay. A request can therefore be lost, be applied without a response, or arrive after its sender has given up.
 * `betweenNodes` is the probability for each message. Returns the function that ends the fault.
 */
export function breakConnections(cluster: WholeCluster, random: Random, betweenNodes: number): () => void {
  const { sockets, timeline, plan } = cluster;
  const fromClients = pick(random, [0, 0.1, 0.3]) * betweenNodes;
  sockets.onSend = ({ client }) => {
    const { process, peer: server } = client;
    const isFromNode = process.id <= cluster.machines.length;
    if (server === null || !happens(random, isFromNode ? betweenNodes : fromClients)) return;
    cluster.trace.note(process.id, () => `fault: a connection from ${process.address} to n${server.process.id} breaks`);
    for (const end of [client, server])
      timeline.after(pick(random, [0, 2, 6]) * between(random, 0, plan.delayMs), () => end.fail("ECONNRESET"));
  };
  return () => (sockets.onSend = () => undefined);
}

/** Calls followers, and nodes that do not host the space, over every protocol. */
export class ForwardedCalls {
  private readonly random: Random;
  private readonly callers = new Map<string, Caller>();
  private readonly calls: Promise<void>[] = [];

  constructor(private readonly cluster: WholeCluster) {
    this.random = streamOf(cluster.plan.seed, "forwarded calls");
  }

  /** Makes calls until the faults end. */
  start(): void {
    const { cluster, random } = this;
    if (cluster.haveFaultsEnded) return;
    cluster.spawn(this.startCall());
    cluster.timeline.after(waitMs(random, cluster.plan.faultsMs / callCounts.duringFaults), () => this.start());
  }

  /** Under other faults, few calls get as far as a leader. The connections therefore break once more in the healed cluster. */
  async finish(): Promise<void> {
    const { cluster, random } = this;
    await this.leaveNodeOutside();
    const endFault = breakConnections(cluster, random, 0.15);
    let count = 0;
    // With more calls at once, a single break would end most of them at the same stage.
    const keepCalling = async (): Promise<void> => {
      while (count++ < callCounts.healed) {
        if (count === callCounts.healed / 2) this.changeLeader();
        await Promise.race([this.startCall(), cluster.sleep(patienceMs)]);
      }
    };
    await Promise.all([keepCalling(), keepCalling(), keepCalling()]);
    await Promise.all(this.calls);
    endFault();
  }

  /** Moves the space if all nodes host it. */
  private async leaveNodeOutside(): Promise<void> {
    const { cluster, random } = this;
    const { voters } = cluster.safety.configurations.current.membership;
    if (voters.length < 2 || !cluster.ledger.spaces.includes(otherSpace) || this.outsidersOf(otherSpace).length > 0)
      return;
    const { admin } = this.callerOf("library", defaultSpace).session.library;
    await admin.changeSpace(otherSpace, { voters: sample(random, voters, voters.length - 1) }).catch(asProaError);
    await cluster.until(() => this.outsidersOf(otherSpace).length > 0, 1000);
  }

  /** Changes the number of hops from the first host, and makes that host reject some requests. */
  private changeLeader(): void {
    const { cluster } = this;
    if (!cluster.ledger.spaces.includes(otherSpace)) return;
    const { group } = cluster.ledger.of(otherSpace);
    const leader = cluster.leaderOf(group);
    leader?.input(() => leader.node?.transferLeader(group, null, () => undefined));
  }

  private async startCall(): Promise<void> {
    const { cluster, random } = this;
    const { ledger } = cluster;
    const space = ledger.spaces.includes(otherSpace) && happens(random, 0.8) ? otherSpace : defaultSpace;
    const outsiders = this.outsidersOf(space);
    const leader = cluster.leaderOf(ledger.of(space).group);
    const hosts =
      outsiders.length > 0 && happens(random, 0.85) ? outsiders : cluster.up.filter((host) => host !== leader);
    if (hosts.length === 0) return;
    const { session, put, repertoire } = this.callerOf(pick(random, weightedProtocols), space);
    // A put without a condition shows every repetition.
    const call = makeCall(session, happens(random, 0.7) ? put : pick(random, repertoire), pick(random, hosts));
    this.calls.push(call.then((error) => session.onError(error)).catch((error: unknown) => cluster.fail(error)));
    await this.calls.at(-1);
  }

  private outsidersOf(space: string): readonly Host[] {
    const { group } = this.cluster.ledger.of(space);
    return this.cluster.up.filter(({ node, state }) => node?.hosts(group) === false && !state.isRemoved);
  }

  private callerOf(protocol: ProtocolName, space: string): Caller {
    const { cluster, random } = this;
    const name = `${protocol} caller of other nodes in ${space}`;
    const known = this.callers.get(name);
    if (known !== undefined) return known;
    const session = new Session(cluster, name, {
      user: "root",
      space,
      timeoutMs: pick(random, [500, 1000]),
      repeatUnknown: happens(random, 0.5),
      ...protocols[protocol].options,
    });
    const caller = { session, put: plainCall(protocol, "put"), repertoire: drawRepertoire(session, protocol) };
    this.callers.set(name, caller);
    return caller;
  }
}

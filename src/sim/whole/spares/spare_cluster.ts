/**
 * A simulated cluster that checks each replacement of a voter by a spare. The checks rely on the messages that reached
 * the leader and on its configurations, and not on what the leader has measured.
 */
import type { NodeEvent } from "../../../events/mod.ts";
import { majority, type Membership, type Message, type Millis, type NodeId } from "../../../raft/mod.ts";
import type { Node, NodeConfig, NodePorts } from "../../../store/groups/mod.ts";
import type { ValueCache } from "../../../store/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { WholeCluster } from "../world/whole_cluster.ts";

/** The value of `replace_voter_after`. */
export const replaceAfterMs = 5000;
/** A message that has just arrived may still wait for its turn. */
const unreadMs = 100;
/** A node that responded within this time counts as up. It allows for timeouts that have grown under faults. */
const recentMs = 4000;

/** What one incarnation of a node has received in `default` as a leader. */
interface Leadership {
  readonly term: number;
  readonly electedAt: Millis;
  /** When the responses to its heartbeats arrived, by sender. */
  readonly responses: Map<NodeId, Millis[]>;
}

type Exchange = Readonly<Record<"voter" | "spare", NodeId>>;

export class SpareCluster extends WholeCluster {
  /** The number of replacements that leaders have begun. */
  replacements = 0;
  readonly firstReplacement = Promise.withResolvers<null>();
  /** The machines that stay down for now. */
  readonly switchedOff = new Set<Host>();
  /** The number of replacements that were reported as complete. */
  completions = 0;
  /** The spaces whose voters the operator is changing, and may give back to a replaced voter. */
  readonly movedByOperator = new Set<string>();
  /** When each disk was made to hang, and until when. */
  private readonly hangs: { readonly id: NodeId; readonly from: Millis; to: Millis }[] = [];
  private readonly leaderships = new Map<Node, Leadership>();
  /** When the last replacement that involved a node began. */
  private readonly lastChanges = new Map<NodeId, Millis>();

  get membership(): Membership {
    return this.safety.configurations.current.membership;
  }

  override newNode(config: NodeConfig, ports: NodePorts, cache: ValueCache): Node {
    const node = super.newNode(config, ports, cache);
    const { onMessage } = ports.transport;
    ports.transport.onMessage = (message) => {
      this.onMessage(node, message);
      onMessage(message);
    };
    node.events.onEvent((event) => this.onNodeEvent(node, event));
    return node;
  }

  override restart(host: Host): void {
    if (!this.switchedOff.has(host)) super.restart(host);
  }

  /** Returns the function that releases the disk. */
  hangDisk({ id, disk }: Host): () => void {
    const hang = { id, from: this.timeline.now, to: Infinity };
    this.hangs.push(hang);
    disk.hang();
    return () => {
      hang.to = this.timeline.now;
      disk.release();
    };
  }

  private onMessage(node: Node, message: Message): void {
    const leadership = this.leaderships.get(node);
    if (message.kind !== "HeartbeatResponse" || message.group !== 0 || message.term !== leadership?.term) return;
    const times = leadership.responses.get(message.from) ?? [];
    leadership.responses.set(message.from, [...times.slice(-100), this.timeline.now]);
  }

  private onNodeEvent(node: Node, event: NodeEvent): void {
    if (event.kind === "elected")
      this.leaderships.set(node, { term: event.term, electedAt: this.timeline.now, responses: new Map() });
    try {
      if (event.kind === "replacement-started") this.checkReplacement(node, event.facts);
      if (event.kind === "voter-replaced") this.checkCompletion(node, event.facts);
    } catch (error) {
      this.fail(error); // the node would contain the exception
    }
  }

  private checkReplacement(leader: Node, { voter, spare, failure }: Exchange & { readonly failure: string }): void {
    this.replacements++;
    this.firstReplacement.resolve(null);
    const { now } = this.timeline;
    const { membership, term } = leader.inspect(0);
    const { voters, outgoing, learnersNext } = membership;
    const leadership = this.leaderships.get(leader);
    const require = (condition: boolean, invariant: string, problem: string): void =>
      check(condition, invariant, () => `n${leader.id} replaces n${voter} by n${spare}, but ${problem}`);
    const responsesOf = (id: NodeId): readonly Millis[] => leadership?.responses.get(id) ?? [];
    const isUp = (id: NodeId): boolean => id === leader.id || responsesOf(id).some((at) => at > now - recentMs);

    const hasResponded = responsesOf(voter).some((at) => at > now - replaceAfterMs && at < now - unreadMs);
    const hangs = this.hangs.filter(({ id, to }) => id === voter && to > now - replaceAfterMs);
    const hasHung = hangs.some(({ from }) => now - from >= replaceAfterMs);
    require((failure === "silent" ? !hasResponded : hasHung) &&
      voter !== leader.id, "U22", `the voter has not been ${failure}`);
    require(isUp(spare), "U22", "the spare does not respond");
    const others = (ids: readonly NodeId[]): string => ids.filter((id) => id !== voter && id !== spare).join();
    const isExchange = others(voters) === others(outgoing) && voters.length === outgoing.length;
    require(isExchange && learnersNext.join() === String(voter), "U22", "other members change too");

    require(outgoing.filter(isUp).length >= majority(outgoing.length), "U23", "it has no quorum");
    const hasObserved = leadership?.term === term && now - leadership.electedAt >= replaceAfterMs;
    require(hasObserved, "U23", "it has not led for long enough to observe the silence");

    for (const id of [voter, spare]) {
      const last = this.lastChanges.get(id);
      require(last === undefined || now - last >= replaceAfterMs, "U24", `n${id} has just changed its role`);
      this.lastChanges.set(id, now);
    }
  }

  /** A node that was paused may report an earlier state, so the check ends when the voter could have returned. */
  private checkCompletion(node: Node, { voter, spare }: Exchange): void {
    this.completions++;
    if (this.timeline.now - (this.lastChanges.get(voter) ?? 0) >= replaceAfterMs) return;
    for (const { id, name } of [{ id: 0, name: defaultSpace }, ...node.spaces.list]) {
      if (this.movedByOperator.has(name)) continue;
      const { voters, outgoing } = this.groups.of(id).safety.configurations.current.membership;
      const problem = (): string => `n${node.id} reports that n${spare} has replaced n${voter}, which votes in ${name}`;
      check(![...voters, ...outgoing].includes(voter), "U26", problem);
    }
  }
}

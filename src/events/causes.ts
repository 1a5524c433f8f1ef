/**
 * Derives happens-before relations between the events of different nodes from their fields, without clocks. A vote
 * follows its request, and an entry is sent, then stored, then committed.
 */
import type { FactsOf, NodeEvent } from "./event.ts";

export class Causes {
  /** Possible causes, keyed by {@link keyOf}. The events of one node are in their original order. */
  private readonly byKey = new Map<string, NodeEvent[]>();

  add(event: NodeEvent): void {
    const name = keyOf(event);
    if (name === null) return;
    this.byKey.getOrInsert(name, []).push(event);
  }

  /** The known causes of `event` on other nodes. Events of its own node are already ordered. */
  of(event: NodeEvent): readonly NodeEvent[] {
    return this.all(event).filter((cause): cause is NodeEvent => cause !== undefined && cause.node !== event.node);
  }

  private all(event: NodeEvent): readonly (NodeEvent | undefined)[] {
    const { kind, facts, node, term } = event;
    switch (kind) {
      case "pre-vote-granted":
      case "pre-vote-refused":
        return [this.first(`pre-votes-asked ${facts.candidate} ${facts.forTerm}`)];
      case "vote-granted":
        return [this.first(`votes-asked ${facts.candidate} ${term}`)];
      case "vote-refused":
        return [this.first(`votes-asked ${facts.candidate} ${facts.forTerm}`)];
      case "votes-asked": {
        const granted = facts.preVotes.map((voter) => this.last(`pre-vote-granted ${voter} ${node} ${term}`));
        return facts.transferFrom === null ? granted : [this.last(`transfer-ordered ${facts.transferFrom} ${node}`)];
      }
      case "elected":
        return facts.votes.map((voter) => this.first(`vote-granted ${voter} ${node} ${term}`));
      case "stepped-down":
        return this.ofStepDown(facts, { node, term });
      case "leader-followed":
      case "append-refused":
        return [this.first(`elected ${term}`)];
      case "entries-stored":
        return [this.sent({ to: node, index: facts.last, term })];
      case "tail-cut":
        return [this.sent({ to: node, index: facts.first, term })];
      case "members-changed":
      case "voters-bound":
        return [this.sent({ to: node, index: facts.index, term })];
      case "follower-behind":
        return [this.first(`append-refused ${facts.peer} ${term}`)];
      case "committed":
        return this.ofCommit(facts, { node, term });
      case "snapshot-installed":
        return [this.last(`snapshot-sent ${node} ${facts.index}`)];
      default:
        return [];
    }
  }

  private ofStepDown(
    { reason, from, refusedBy, forTerm }: FactsOf<"stepped-down">,
    { node, term }: { readonly node: number; readonly term: number },
  ): readonly (NodeEvent | undefined)[] {
    if (reason === "refused") return refusedBy.map((voter) => this.last(`refused ${voter} ${node} ${forTerm}`));
    if (reason === "leader-heard") return [this.first(`elected ${term}`)];
    return reason === "later-term" ? [this.first(`votes-asked ${from ?? 0} ${term}`)] : [];
  }

  /** A node commits what a quorum has stored, or learns it from the leader. */
  private ofCommit(
    { last: index, entryTerm, storedBy }: FactsOf<"committed">,
    { node, term }: { readonly node: number; readonly term: number },
  ): readonly (NodeEvent | undefined)[] {
    const covers = (event: NodeEvent): boolean => "last" in event.facts && hasIndex(event.facts, index);
    if (storedBy.length > 0) {
      return storedBy.map((voter) =>
        this.byKey
          .get(`entries-stored ${voter}`)
          ?.find((event) => covers(event) && event.kind === "entries-stored" && event.facts.entryTerm === entryTerm),
      );
    }
    const leader = this.first(`elected ${term}`)?.node;
    if (leader === undefined || leader === node) return [];
    return [this.byKey.get(`committed ${leader}`)?.find((event) => covers(event) && event.term <= term)];
  }

  /** The message that delivered entry `index` to a node: the first that carried it after the node's last rejection. */
  private sent({ to, index, term }: { readonly to: number; readonly index: number; readonly term: number }) {
    let found: NodeEvent | undefined;
    for (const event of this.byKey.get(`entries-sent ${to}`) ?? []) {
      if (event.term > term) continue;
      if (event.kind === "follower-behind" && event.facts.next <= index) found = undefined;
      const isEarlier = found === undefined || found.term < event.term;
      if (event.kind === "entries-sent" && isEarlier && hasIndex(event.facts, index)) found = event;
    }
    return found;
  }

  private first(name: string): NodeEvent | undefined {
    return this.byKey.get(name)?.[0];
  }

  private last(name: string): NodeEvent | undefined {
    return this.byKey.get(name)?.at(-1);
  }
}

function hasIndex({ first, last }: { readonly first: number; readonly last: number }, index: number): boolean {
  return first <= index && index <= last;
}

/** The lookup key of an event as a cause; null if the event causes nothing on other nodes. */
function keyOf({ kind, facts, node, term }: NodeEvent): string | null {
  switch (kind) {
    case "pre-votes-asked":
      return `${kind} ${node} ${facts.forTerm}`;
    case "votes-asked":
      return `${kind} ${node} ${term}`;
    case "pre-vote-granted":
      return `${kind} ${node} ${facts.candidate} ${facts.forTerm}`;
    case "vote-granted":
      return `${kind} ${node} ${facts.candidate} ${term}`;
    case "pre-vote-refused":
    case "vote-refused":
      return `refused ${node} ${facts.candidate} ${facts.forTerm}`;
    case "elected":
      return `${kind} ${term}`;
    case "transfer-ordered":
      return `${kind} ${node} ${facts.to}`;
    case "append-refused":
      return `${kind} ${node} ${term}`;
    case "entries-sent":
      return `${kind} ${facts.to}`;
    case "follower-behind":
      return `entries-sent ${facts.peer}`;
    case "entries-stored":
    case "committed":
      return `${kind} ${node}`;
    case "snapshot-sent":
      return `${kind} ${facts.to} ${facts.index}`;
    default:
      return null;
  }
}

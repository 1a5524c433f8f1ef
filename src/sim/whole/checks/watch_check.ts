/** Compares what one watch receives with the changes of the reference, over any protocol (U5). */
import type { Reference } from "../../model/reference.ts";
import { type Change, isWatched, lostBefore } from "../../model/reference_history.ts";
import { check } from "../../run/violation.ts";
import type { KeySpan } from "../../workload/operations.ts";
import { allows, type Identity } from "./access.ts";
import type { CallWorld } from "./calls.ts";
import { matches, oneOf, show } from "../../checks/matches.ts";

export interface WatchFilter {
  readonly span: KeySpan;
  readonly only: "put" | "delete" | undefined;
  readonly previous: boolean;
}

/** The form in which a protocol delivers a change. */
export type EventOf = (
  change: Pick<Change, "key" | "version" | "previous" | "revision" | "author" | "annotation">,
) => unknown;

interface WatchClient {
  readonly name: string;
  readonly space: string;
  readonly identity: Identity;
  readonly cluster: CallWorld;
}

export class WatchCheck {
  /** The revision at which the next change is expected. */
  from: number;
  /** The latest revision at which the watch may have begun, if the node chooses it. */
  private startMax: number;
  /** Whether the watch may continue after its token has expired, as in etcd. */
  outlivesToken = false;
  isCompacted = false;
  /** When the last event arrived. */
  heardAt = 0;
  /** The newest revision whose changes the watch has left out because it began later. */
  private skipped = 0;
  private readonly reference: Reference;

  /** Without `from`, the watch begins after the current revision. */
  constructor(
    private readonly client: WatchClient,
    readonly filter: WatchFilter,
    from: number | undefined,
    private readonly eventOf: EventOf,
  ) {
    this.reference = client.cluster.ledger.of(client.space).reference;
    this.from = from ?? this.reference.store.revision + 1;
    this.startMax = from ?? Infinity;
  }

  /** The check of an equal watch that begins now. */
  twin(): WatchCheck {
    return new WatchCheck(this.client, this.filter, this.hasPosition ? this.from : undefined, this.eventOf);
  }

  /** Whether the client knows where to resume. */
  get hasPosition(): boolean {
    return this.startMax === this.from;
  }

  /** The changes that the watch must still receive. */
  get outstanding(): readonly Change[] {
    return this.isCompacted ? [] : this.changesFrom(Math.max(this.from, this.startMax));
  }

  /** States that `revision` came after the start of the watch. Later events may have arrived already. */
  mustInclude(revision: number): void {
    const { client, skipped } = this;
    check(skipped < revision, "U5", () => `${client.name} missed revision ${skipped}, which followed its watch call`);
    this.startMax = Math.max(this.from, Math.min(this.startMax, revision));
  }

  /** As in etcd, the watch begins after the revision of its node, which may be behind but never goes back. */
  onCreated({ revision, oldest }: { readonly revision: number; readonly oldest: number }): void {
    const isValid = oldest <= revision && revision <= this.reference.store.revision;
    check(isValid, "U5", () => `${this.client.name} began after revision ${revision}, at a node that had ${oldest}`);
    this.from = this.startMax = revision + 1;
  }

  /** All events of one revision. Without events, it is a progress notification. */
  onRevision(revision: number, events: readonly unknown[]): void {
    const { compactedRevision, revision: newest } = this.reference.store;
    const text = (): string => `${this.client.name} received ${show(events)} at revision ${revision}`;
    this.client.cluster.trace.note(revision, text);
    const unseen = this.changesFrom(this.from);
    const missed =
      unseen.findLast((change) => change.revision < revision + (events.length === 0 ? 1 : 0))?.revision ?? 0;
    check(missed < this.startMax, "U5", () => `${text()}, and missed the change at revision ${missed}`);
    this.skipped ||= missed;
    check(revision <= newest, "U5", () => `${text()}, which does not exist`);
    if (events.length > 0) {
      this.heardAt = this.client.cluster.timeline.now;
      const changes = unseen.filter((change) => change.revision === revision);
      const expected = changes.map((change) => {
        const whole = this.eventOf(change);
        const bare = this.eventOf({ ...change, previous: null });
        return !this.filter.previous ? bare : revision <= compactedRevision ? oneOf(whole, bare) : whole;
      });
      check(matches(expected, events), "U5", () => `${text()} instead of ${show(expected)}`);
      this.checkAllowed(revision);
    }
    this.from = this.startMax = Math.max(this.from, revision + 1);
  }

  /** The existing keys, which precede the changes. */
  onInitial(revision: number, events: readonly unknown[]): void {
    const { span, only } = this.filter;
    const found = only === "delete" ? [] : this.reference.store.find(span, revision);
    const expected = found.map((one) =>
      this.eventOf({ ...one, previous: null, author: "", annotation: null, revision: one.version.modRevision }),
    );
    check(
      revision + 1 >= this.from && matches(expected, events),
      "U5",
      () => `${this.client.name} began with ${show(events)} at revision ${revision}, which is wrong or too old`,
    );
    if (events.length > 0) this.checkAllowed(revision);
    // The library replaces a compacted initial state by the current state.
    if (this.reference.store.compactedRevision < this.from) this.skipped = revision;
    this.mustInclude(this.startMax);
    this.from = this.startMax = revision + 1;
  }

  onCompacted(): void {
    const { cluster, space } = this.client;
    const { group } = cluster.ledger.of(space);
    // The reference applies an entry when the first node has finished it, and a compaction takes effect at its start.
    const applying = cluster.hosts
      .flatMap(({ node }) => (node?.hosts(group) === true ? [node.view(group)] : []))
      .filter(({ isApplying, appliedIndex }) => isApplying && appliedIndex === this.reference.appliedIndex);
    const isTrue = [this.reference.store, ...applying].some(({ compactedRevision }) => this.from <= compactedRevision);
    const isLost = lostBefore(this.reference.store, this.from) !== null;
    check(isTrue || isLost, "U5", () => `${this.client.name} was told that revision ${this.from} is compacted`);
    this.isCompacted = true;
  }

  private changesFrom(revision: number): readonly Change[] {
    const { span, only } = this.filter;
    return this.reference.store.changesAfter(revision - 1).filter((change) => isWatched(change, span, only));
  }

  private checkAllowed(revision: number): void {
    const { name, space, identity, cluster } = this.client;
    const state = this.outlivesToken ? undefined : this.reference.states.find((one) => one.revision >= revision);
    const at = state?.entry.startedAt ?? 0;
    const isAllowed = cluster.ledger
      .policiesFrom(cluster.ledger.watchFloorOf(space, revision))
      .some((policy) => allows(policy, identity, { space, at }, (user) => user.may("read", this.filter.span)));
    check(isAllowed, "U4", () => `${name} received revision ${revision}, which every policy in force forbids`);
  }
}

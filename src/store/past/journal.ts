/** What one deployed prefix keeps: its deployments, its other writes, and its readable revisions. It holds no value. */
import { assert } from "../../lib/assert.ts";
import { crc32 } from "../../lib/bytes/checksum.ts";
import { compareBytes, isPrefixOf, prefixEnd } from "../../lib/bytes/key_order.ts";
import { simulation } from "../../lib/simulation.ts";
import type { CheckState, DeploymentsResponse, KeyRange, Ownership } from "../../wire/mod.ts";
import { hashOfNumbers, type RecordHash, StateHash } from "../state_hash.ts";
import type { KeptVersion } from "./kept_versions.ts";

/**
 * The newest edits of a prefix stay readable, up to these limits. A change counts as its key and the value that it replaces.
 * The least charge bounds the versions that a single put can drop. The limits are the same on every node.
 */
export const editLimits = {
  revisionsMax: 1000,
  bytesMax: 16 * 1024 * 1024,
  /** Of all prefixes together. */
  totalBytesMax: 64 * 1024 * 1024,
  changeBytesMin: 1024,
} as const;
/** Rollbacks evict no deployment, so their records need their own limit. */
const rollbacksMax = 100;
/** A prefix can be deleted and deployed again without end. Beyond this many spans of ownership, the oldest two are joined. */
const ownershipSpansMax = 100;

export type KeptDeployment = DeploymentsResponse["prefixes"][number]["deployments"][number];

/** A revision that has changed the prefix and is not one of its numbered deployments. */
export interface Edit {
  readonly revision: number;
  readonly second: number | null;
  readonly bytes: number;
}

/** The revisions from `from` up to, but not including, `to`. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** The replicated part of a journal. All lists are oldest first. */
export interface JournalState {
  readonly prefix: Uint8Array;
  readonly floor: number;
  readonly lastNumber: number;
  readonly deployedAt: number;
  readonly ownership: Ownership;
  readonly deployments: readonly KeptDeployment[];
  readonly edits: readonly Edit[];
  readonly gaps: readonly Span[];
}

type EditWithVersions = Edit & { readonly written: readonly KeptVersion[] };

const utf8 = new TextEncoder();
const checkNumbers = { pending: 2, failed: 3, accepted: 4 } as const;

export class Journal {
  readonly range: KeyRange;
  /** The journal of the longest other prefix that covers this one. */
  parent: Journal | null = null;
  /** The oldest readable revision. Invariant: all deployments and edits are newer. */
  floor: number;
  /** The number of the newest deployment, also after it was erased. */
  private lastNumber = 0;
  /** The revision of the newest deployment or rollback up to the floor; 0 for none. */
  private deployedAt = 0;
  /**
   * A deployment or a rollback makes the prefix an owner. It remains one, whatever the floor, until the delete of a range that
   * covers it. An undo does not end it, because the input of an outer prefix may lack its keys by then. Replaced, never changed.
   */
  ownership: Ownership = [];
  /** With the rollbacks. Replaced, never changed, like {@link gaps}. */
  deployments: readonly KeptDeployment[] = [];
  /**
   * The revisions of merged edits and dropped deployments, in order, which cannot be read. The last gap is endless if the newest edit was merged. An edit just
   * before a deployment leaves an empty gap, which shows that its time is unknown.
   */
  private gaps: readonly Span[] = [];
  private readonly edits: EditWithVersions[] = [];
  editBytes = 0;
  private readonly editsHash = new StateHash();
  /** Every edit changes the hash, but few change the deployments. */
  private hashed = { deployments: this.deployments, hash: hashOfNumbers([]) };

  constructor(
    readonly prefix: Uint8Array,
    floor: number,
  ) {
    this.range = { start: prefix, end: prefixEnd(prefix) };
    this.floor = floor;
  }

  static restored(state: JournalState, writtenAt: (revision: number) => readonly KeptVersion[]): Journal {
    const journal = new Journal(state.prefix, state.floor);
    journal.lastNumber = state.lastNumber;
    journal.deployedAt = state.deployedAt;
    journal.ownership = state.ownership;
    journal.deployments = state.deployments;
    journal.gaps = state.gaps;
    for (const edit of state.edits) journal.addEdit({ ...edit, written: writtenAt(edit.revision) });
    return journal;
  }

  /** Unaffected by later changes. */
  get state(): JournalState {
    const { prefix, floor, lastNumber, deployedAt, ownership, deployments, gaps } = this;
    return { prefix, floor, lastNumber, deployedAt, ownership, deployments, gaps, edits: this.edits.slice() };
  }

  get isEmpty(): boolean {
    return this.deployments.length + this.edits.length + this.gaps.length === 0;
  }

  /** About the memory that it takes. */
  get bytes(): number {
    const texts = this.deployments.reduce((sum, { author, message }) => sum + author.length + message.length, 0);
    const records = this.deployments.length + this.edits.length + this.ownership.length;
    return 512 + 2 * this.prefix.length + texts + 128 * records;
  }

  contains({ start, end }: KeyRange): boolean {
    const bound = this.range.end;
    return isPrefixOf(this.prefix, start) && (bound === null || (end !== null && compareBytes(end, bound) <= 0));
  }

  isWithin({ start, end }: KeyRange): boolean {
    const bound = this.range.end;
    return compareBytes(start, this.prefix) <= 0 && (end === null || (bound !== null && compareBytes(bound, end) <= 0));
  }

  shows(revision: number): boolean {
    return this.showsAny({ from: revision, to: revision + 1 });
  }

  /** Whether any of these revisions is readable. */
  showsAny({ from, to }: Span): boolean {
    const { gaps } = this;
    const first = Math.max(from, this.floor);
    let [low, high] = [0, gaps.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((gaps[middle]?.from ?? 0) <= first) low = middle + 1;
      else high = middle;
    }
    // No two gaps touch.
    return Math.max(first, gaps[low - 1]?.to ?? 0) < to;
  }

  /** Ends an endless gap. Call it before the changes of a revision are recorded. */
  resumeAt(revision: number): void {
    const last = this.gaps.at(-1);
    if (last?.to === Infinity) this.gaps = this.gaps.with(-1, { from: last.from, to: revision });
  }

  isOwnerAt(revision: number): boolean {
    return this.ownership.some(({ from, to }) => from <= revision && revision < (to ?? Infinity));
  }

  setOwner(isOwner: boolean, revision: number): void {
    const { ownership } = this;
    const last = ownership.at(-1);
    if (last?.to === null) {
      if (!isOwner) this.ownership = ownership.with(-1, { from: last.from, to: revision });
    } else if (isOwner) {
      const [oldest, next, ...later] = ownership;
      const isFull = ownership.length >= ownershipSpansMax && oldest !== undefined && next !== undefined;
      const kept = isFull ? [{ from: oldest.from, to: next.to }, ...later] : ownership;
      this.ownership = [...kept, { from: revision, to: null }];
    }
  }

  addDeployment(origin: Omit<KeptDeployment, "number" | "isRollback" | "undoneTo">): void {
    this.resumeAt(origin.revision - 1);
    this.setOwner(true, origin.revision);
    this.deployments = [...this.deployments, { ...origin, number: ++this.lastNumber, isRollback: false, undoneTo: 0 }];
  }

  /** Ignores a number that was never given. The undo of a deployment can return to a number that it has evicted. */
  addRollback(rollback: Omit<KeptDeployment, "isRollback">): void {
    const { deployments } = this;
    if (rollback.number > this.lastNumber) return;
    if (rollback.undoneTo > 0 ? this.isOwnerAt(rollback.undoneTo) : rollback.number > 0)
      this.setOwner(true, rollback.revision);
    // The last rollback before a deployment stays, because it tells what that deployment has replaced.
    const evicted = deployments
      .filter((one, at) => one.isRollback && deployments[at + 1]?.isRollback !== false)
      .at(-rollbacksMax);
    this.deployments = [...deployments.filter((one) => one !== evicted), { ...rollback, isRollback: true }];
    // A user has chosen that deployment, so no check takes it back.
    if (rollback.undoneTo === 0) this.recordCheck(({ number }) => number === rollback.number, "accepted");
  }

  /** A deployment that was accepted, or was made without a check, stays so: a later check may fail for any other reason. */
  recordCheck(isSubject: (deployment: KeptDeployment) => boolean, check: CheckState): void {
    const isOpen = (one: KeptDeployment): boolean => one.check === "pending" || one.check === "failed";
    this.deployments = this.deployments.map((one) => (isOpen(one) && isSubject(one) ? { ...one, check } : one));
  }

  addEdit(edit: EditWithVersions): void {
    this.edits.push(edit);
    this.editBytes += edit.bytes;
    this.editsHash.add(hashOfEdit(edit));
  }

  get hasExcessEdits(): boolean {
    const countMax = Math.min(editLimits.revisionsMax, simulation.keptEditsMax);
    return this.edits.length > countMax || this.editBytes > editLimits.bytesMax;
  }

  /**
   * Merges the oldest edit. Returns the versions that it has written and those that the
   * following edit has written: the first, and the predecessors of the second, may no longer be needed. The second
   * is null if a dropped deployment follows, whose versions are unknown.
   */
  mergeOldestEdit(): { readonly merged: readonly KeptVersion[]; readonly following: readonly KeptVersion[] | null } {
    const { edits, gaps } = this;
    const [oldest, next] = edits;
    assert(oldest !== undefined, "a journal without edits was merged");
    this.dropOldestEdit(oldest);
    const deployment = this.deployments.find(({ revision, isRollback }) => revision > oldest.revision && !isRollback);
    // The state before a deployment stays, so that the deployment can be undone.
    const to = Math.min(next?.revision ?? Infinity, (deployment?.revision ?? Infinity) - 1);
    const isBeforeDropped = gaps.some(({ from }) => oldest.revision < from && from <= to);
    this.addGap({ from: oldest.revision, to });
    return { merged: oldest.written, following: isBeforeDropped ? null : next?.revision === to ? next.written : [] };
  }

  /** Drops the deployments that going back skips, unless they are among the newest `count`. Returns whether it has dropped any. */
  dropSkipped(count: number): boolean {
    const oldestRecent = this.numbered.at(-count)?.revision ?? 0;
    const dropped = this.skipped().filter(({ revision }) => revision < oldestRecent);
    for (const deployment of dropped) {
      const { revision } = deployment;
      this.deployments = this.deployments.filter((one) => one !== deployment);
      const needed = [
        ...this.edits.map((one) => one.revision),
        ...this.numbered.flatMap((one) => [one.revision - 1, one.revision]),
      ];
      const earlier = Math.max(0, ...needed.filter((one) => one < revision));
      const later = needed.filter((one) => one >= revision);
      // The state before the deployment goes too, if it was kept only for its undo.
      const from = this.gaps.find(({ to }) => earlier < to && to <= revision)?.to ?? revision;
      this.addGap({
        from,
        to: later.length > 0 ? Math.min(...later) : (this.deployments.at(-1)?.revision ?? revision),
      });
    }
    return dropped.length > 0;
  }

  /** The floor at which going back reaches `count` deployments, including the one in effect. */
  floorFor(count: number): number {
    const skipped = new Set(this.skipped());
    const reached = this.numbered.filter((one) => !skipped.has(one));
    return reached.length > count ? (reached.at(-count)?.revision ?? 0) - 1 : this.floor;
  }

  /** The revision of the newest deployment or rollback up to `revision`, even if it was erased. */
  deployedUpTo(revision: number): number {
    return this.deployments.findLast((one) => one.revision <= revision)?.revision ?? this.deployedAt;
  }

  /** The revision of the deployment that is in effect at `revision`; 0 if that is not kept. */
  inEffectAt(revision: number): number {
    const number = this.deployments.findLast((one) => one.revision <= revision)?.number;
    return this.numbered.find((one) => one.number === number)?.revision ?? 0;
  }

  raiseFloor(floor: number): void {
    this.floor = floor;
    this.deployedAt = this.deployedUpTo(floor);
    this.deployments = this.deployments.filter(({ revision }) => revision > floor);
    // Nothing has changed since the start of an endless gap.
    this.gaps = this.gaps.filter(({ from, to }) => (to === Infinity ? from : to) > floor);
    for (let [edit] = this.edits; edit !== undefined && edit.revision <= floor; [edit] = this.edits)
      this.dropOldestEdit(edit);
  }

  /** The last change by the end of `second`, and the time of the next change. Null if a change in between may be unknown. */
  changeAt(second: number): { readonly revision: number; readonly nextSecond: number | null } | null {
    const changes = [...this.deployments, ...this.edits].sort((a, b) => a.revision - b.revision);
    const at = changes.findLastIndex((change) => change.second !== null && change.second <= second);
    const [found, ...later] = at === -1 ? [] : changes.slice(at);
    // A change without a time shows that a clock was set back, which makes all earlier times doubtful.
    if (found === undefined || later.some((change) => change.second === null)) return null;
    const nextRevision = later[0]?.revision ?? Infinity;
    const isExact = this.gaps.every(({ from, to }) => to <= found.revision || from > nextRevision);
    return isExact ? { revision: found.revision, nextSecond: later[0]?.second ?? null } : null;
  }

  hash(): RecordHash {
    if (this.hashed.deployments !== this.deployments)
      this.hashed = { deployments: this.deployments, hash: hashOfNumbers(this.deployments.flatMap(numbersOf)) };
    const deployments = [this.hashed.hash.hashHigh, this.hashed.hash.hashLow];
    const gaps = this.gaps.flatMap(({ from, to }) => [from, to === Infinity ? 0 : to]);
    const head = [crc32(this.prefix), this.floor, this.lastNumber, this.deployedAt, ...this.editsHash.numbers()];
    const ownership = this.ownership.flatMap(({ from, to }) => [from, to ?? 0]);
    return hashOfNumbers([...head, ...deployments, ownership.length, ...ownership, ...gaps]);
  }

  private get numbered(): readonly KeptDeployment[] {
    return this.deployments.filter(({ isRollback }) => !isRollback);
  }

  /** The deployments that going back does not reach, oldest first. */
  private skipped(): readonly KeptDeployment[] {
    const skipped: KeptDeployment[] = [];
    let wanted: number | null = null;
    for (const one of this.deployments.toReversed()) {
      wanted ??= one.number;
      if (one.isRollback) continue;
      if (one.number === wanted) wanted = null;
      else skipped.push(one);
    }
    return skipped.reverse();
  }

  /** Joins the gaps that it touches. */
  private addGap({ from, to }: Span): void {
    const touched = this.gaps.filter((gap) => gap.from <= to && from <= gap.to);
    const joined = { from: Math.min(from, touched[0]?.from ?? from), to: Math.max(to, touched.at(-1)?.to ?? to) };
    this.gaps = [...this.gaps.filter((gap) => gap.to < from), joined, ...this.gaps.filter((gap) => gap.from > to)];
  }

  private dropOldestEdit(edit: Edit): void {
    this.edits.shift();
    this.editBytes -= edit.bytes;
    this.editsHash.subtract(hashOfEdit(edit));
  }
}

function hashOfEdit({ revision, second, bytes }: Edit): RecordHash {
  return hashOfNumbers([revision, second ?? 0, bytes]);
}

function numbersOf({
  number,
  isRollback,
  check,
  undoneTo,
  revision,
  second,
  author,
  message,
}: KeptDeployment): readonly number[] {
  const kind = check === undefined ? Number(isRollback) : checkNumbers[check];
  return [number, kind, undoneTo, revision, second ?? 0, crc32(utf8.encode(`${author}\0${message}`))];
}

/** What one deployed prefix keeps: its deployments, its other writes, and its readable revisions. It holds no value. */
import { crc32 } from "../../lib/checksum.ts";
import { compareBytes, prefixEnd } from "../../lib/key_order.ts";
import { simulation } from "../../lib/simulation.ts";
import type { DeploymentsResponse, KeyRange } from "../../wire/mod.ts";
import { hashOfNumbers, type RecordHash, StateHash } from "../state_hash.ts";
import type { KeptVersion } from "./kept_versions.ts";

/**
 * The newest edits of a prefix stay readable, up to these limits. A change counts as its key and the value that it replaces.
 * The least charge bounds the versions that a single put can drop. The limits are the same on every node.
 */
export const editLimits = { revisionsMax: 1000, bytesMax: 16 * 1024 * 1024, changeBytesMin: 1024 } as const;
/** Rollbacks evict no deployment, so their records need their own limit. */
const rollbacksMax = 100;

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
  readonly deployments: readonly KeptDeployment[];
  readonly edits: readonly Edit[];
  readonly gaps: readonly Span[];
}

type EditWithVersions = Edit & { readonly written: readonly KeptVersion[] };

const utf8 = new TextEncoder();

export class Journal {
  readonly range: KeyRange;
  /** The journal of the longest other prefix that covers this one. */
  parent: Journal | null = null;
  /** The oldest readable revision. Invariant: all deployments and edits are newer. */
  floor: number;
  /** The number of the newest deployment, also after it was erased. */
  private lastNumber = 0;
  /** With the rollbacks. Replaced, never changed, like {@link gaps}. */
  deployments: readonly KeptDeployment[] = [];
  /**
   * The revisions of merged edits, which cannot be read. The last gap is endless if the newest edit was merged. An edit just
   * before a deployment leaves an empty gap, which shows that its time is unknown.
   */
  private gaps: readonly Span[] = [];
  private readonly edits: EditWithVersions[] = [];
  private editBytes = 0;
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
    journal.deployments = state.deployments;
    journal.gaps = state.gaps;
    for (const edit of state.edits) journal.addEdit({ ...edit, written: writtenAt(edit.revision) });
    return journal;
  }

  /** Unaffected by later changes. */
  get state(): JournalState {
    const { prefix, floor, lastNumber, deployments, gaps } = this;
    return { prefix, floor, lastNumber, deployments, gaps, edits: this.edits.slice() };
  }

  get isEmpty(): boolean {
    return this.deployments.length + this.edits.length + this.gaps.length === 0;
  }

  /** About the memory that it takes. */
  get bytes(): number {
    const texts = this.deployments.reduce((sum, { author, message }) => sum + author.length + message.length, 0);
    return 512 + 2 * this.prefix.length + texts + 128 * (this.deployments.length + this.edits.length);
  }

  /** Whether the prefix starts the key `bytes[start, end)`. */
  covers(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    const { prefix } = this;
    if (end - start < prefix.length) return false;
    // Prefixes tend to differ at their ends.
    for (let at = prefix.length - 1; at >= 0; at--) if (prefix[at] !== bytes[start + at]) return false;
    return true;
  }

  contains({ start, end }: KeyRange): boolean {
    const bound = this.range.end;
    return this.covers(start) && (bound === null || (end !== null && compareBytes(end, bound) <= 0));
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
    let first = Math.max(from, this.floor);
    for (const gap of this.gaps) if (gap.from <= first && first < gap.to) first = gap.to;
    return first < to;
  }

  /** Ends an endless gap. Call it before the changes of a revision are recorded. */
  resumeAt(revision: number): void {
    const last = this.gaps.at(-1);
    if (last?.to === Infinity) this.gaps = this.gaps.with(-1, { from: last.from, to: revision });
  }

  addDeployment(origin: Omit<KeptDeployment, "number" | "isRollback">): void {
    this.resumeAt(origin.revision - 1);
    this.deployments = [...this.deployments, { ...origin, number: ++this.lastNumber, isRollback: false }];
  }

  /** Ignores a number that was never given. The undo of a deployment can return to a number that it has evicted. */
  addRollback(rollback: Omit<KeptDeployment, "isRollback">): void {
    const { deployments } = this;
    if (rollback.number > this.lastNumber) return;
    const evicted = deployments.filter(({ isRollback }) => isRollback).at(-rollbacksMax);
    this.deployments = [...deployments.filter((one) => one !== evicted), { ...rollback, isRollback: true }];
  }

  addEdit(edit: EditWithVersions): void {
    this.edits.push(edit);
    this.editBytes += edit.bytes;
    this.editsHash.add(hashOfEdit(edit));
  }

  /**
   * Merges the oldest edit, if the edits exceed their limits. Returns the versions that it has written and those that the
   * following edit has written: the first, and the predecessors of the second, may no longer be needed.
   */
  mergeExcess(): { readonly merged: readonly KeptVersion[]; readonly following: readonly KeptVersion[] } | null {
    const { edits, gaps } = this;
    const [oldest, next] = edits;
    if (oldest === undefined) return null;
    const countMax = Math.min(editLimits.revisionsMax, simulation.keptEditsMax);
    if (edits.length <= countMax && this.editBytes <= editLimits.bytesMax) return null;
    this.dropOldestEdit(oldest);
    const deployment = this.deployments.find(({ revision, isRollback }) => revision > oldest.revision && !isRollback);
    // The state before a deployment stays, so that the deployment can be undone.
    const to = Math.min(next?.revision ?? Infinity, (deployment?.revision ?? Infinity) - 1);
    const last = gaps.at(-1);
    if (last?.to === oldest.revision) this.gaps = gaps.with(-1, { from: last.from, to });
    else this.gaps = [...gaps, { from: oldest.revision, to }];
    return { merged: oldest.written, following: next?.revision === to ? next.written : [] };
  }

  /** The floor at which `count` deployments are left. */
  floorFor(count: number): number {
    const numbered = this.deployments.filter(({ isRollback }) => !isRollback);
    return numbered.length > count ? (numbered.at(-count)?.revision ?? 0) - 1 : this.floor;
  }

  raiseFloor(floor: number): void {
    this.floor = floor;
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
    const head = [crc32(this.prefix), this.floor, this.lastNumber, ...this.editsHash.numbers()];
    return hashOfNumbers([...head, ...deployments, ...gaps]);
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

function numbersOf({ number, isRollback, revision, second, author, message }: KeptDeployment): readonly number[] {
  return [number, Number(isRollback), revision, second ?? 0, crc32(utf8.encode(`${author}\0${message}`))];
}

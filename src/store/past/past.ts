/** Records each revision that changes a deployed prefix, and drops the versions that no journal needs any more. */
import { compareBytes, isPrefixOf, successor } from "../../lib/bytes/key_order.ts";
import { mark } from "../../lib/simulation.ts";
import {
  type CheckState,
  type DeploymentOperation,
  type DeploymentsResponse,
  keyBytes,
  type KeyRange,
  noAuthor,
  noBytes,
  restoresNone,
} from "../../wire/mod.ts";
import type { History, RevisionGap } from "../history.ts";
import type { KeyTypes } from "../key_types.ts";
import { type KeyNumber, type KeyTable, noRow, type Row, type Versions } from "../memory/mod.ts";
import type { RevisionTimes } from "../revision_times.ts";
import { type RecordHash, StateHash } from "../state_hash.ts";
import type { Views } from "../views/mod.ts";
import { type SlicedWork, WorkBudget } from "../work.ts";
import { EditSizes } from "./edit_sizes.ts";
import { editLimits, Journal, type JournalState } from "./journal.ts";
import { type KeptVersion, KeptVersions, unlisted } from "./kept_versions.ts";
import { Prefixes } from "./prefixes.ts";

/** The operation of a transaction, and the setting `history_deployments`. */
export type Deployment = DeploymentOperation & { readonly keptMax: number };

/** The parts of the key space that the past follows. */
interface RecordedKeys {
  readonly revision: number;
  readonly table: KeyTable;
  readonly versions: Versions;
  readonly history: History;
  readonly times: RevisionTimes;
  readonly types: KeyTypes;
  count(range: KeyRange): number;
}

/** The cost of recording one change, and of checking whether a version is needed. */
const recordCost = 8;
const checkCost = 2;

const everything: KeyRange = { start: noBytes, end: null };
const unlimited = new WorkBudget(Infinity);

export class Past {
  readonly kept: KeptVersions;
  /** Rises before a list of deployments changes, and before anything is dropped. Local to the node. */
  generation = 0;
  /** The revisions that were skipped while a journal existed. Replaced, never changed. */
  skips: readonly RevisionGap[] = [];
  private readonly prefixes = new Prefixes();
  private readonly editSizes = new EditSizes();
  /** What each journal has added to the sums. The journals that have changed since then are in {@link changed}. */
  private readonly measures = new Map<Journal, { readonly hash: RecordHash; readonly bytes: number }>();
  private readonly changed = new Set<Journal>();
  private readonly journalsHash = new StateHash();
  private journalsBytes = 0;

  constructor(
    private readonly keys: RecordedKeys,
    views: Views,
  ) {
    this.kept = new KeptVersions(keys.table, keys.versions, views);
  }

  get isEmpty(): boolean {
    return this.prefixes.all.length === 0;
  }

  /** About the memory of the journals and the indexes, without rows and values. */
  get indexBytes(): number {
    this.measure();
    return this.journalsBytes + this.kept.indexBytes;
  }

  /** Whether a deployed prefix starts the key `bytes[start, end)`. */
  covers(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    return !this.isEmpty && this.prefixes.innermost(bytes, start, end) !== null;
  }

  /** Whether the keys of `range` are known at a compacted `revision`. Those of an empty range never are. */
  shows(range: KeyRange, revision: number): boolean {
    if (this.skips.some(({ before, after }) => before < revision && revision < after)) return false;
    return this.containing(range).some((journal) => journal.shows(revision));
  }

  /** The oldest revision of `range` that is kept; Infinity if no single prefix contains the range. */
  floorOf(range: KeyRange): number {
    return Math.min(...this.containing(range).map(({ floor }) => floor));
  }

  /** The last change of a prefix that contains `range` by the end of `second`, if that is known. */
  changeAt(range: KeyRange, second: number): ReturnType<Journal["changeAt"]> {
    const found = this.containing(range).map((journal) => journal.changeAt(second));
    return found.find((change) => change !== null) ?? null;
  }

  /** The reader of a part of a prefix learns no author or message, because a deployment may have changed none of its keys. */
  deploymentsOf(range: KeyRange): DeploymentsResponse["prefixes"] {
    return this.prefixes.overlapping(range).map((journal) => {
      const hidden = journal.isWithin(range) ? {} : { author: noAuthor, message: "" };
      return {
        prefix: journal.prefix,
        ownership: journal.ownership,
        deployments: journal.deployments.map((one) => ({ ...one, ...hidden })).reverse(),
      };
    });
  }

  /** Whether `prefix` keeps deployments, and the one at `revision` is not in effect. */
  isReplaced(prefix: Uint8Array, revision: number): boolean {
    return (this.journalOf(prefix)?.inEffectAt(Infinity) ?? revision) !== revision;
  }

  /** Records the result of a check of the deployment at `revision`, if that is kept. It takes no revision. */
  recordCheck(prefix: Uint8Array, revision: number, result: CheckState | undefined): void {
    const journal = this.journalOf(prefix);
    if (journal === null || result === undefined) return;
    this.generation++;
    this.changed.add(journal);
    journal.recordCheck((one) => one.revision === revision, result);
  }

  /** The delete of a range ends every owner inside that range. That takes no revision, because it may have none. */
  onRangeDelete(range: KeyRange): void {
    if (this.isEmpty) return;
    for (const journal of this.prefixes.overlapping(range)) if (journal.isWithin(range)) this.setOwner(journal, false);
  }

  private setOwner(journal: Journal, isOwner: boolean): void {
    this.generation++;
    this.changed.add(journal);
    journal.setOwner(isOwner, this.keys.revision);
  }

  /** Whether an erasure up to `revision` would drop anything of a journal. */
  hasRevisionsBefore(revision: number): boolean {
    return this.prefixes.all.some(({ floor }) => floor < revision);
  }

  /** Like {@link record}, for a revision that has changed one key. The limits of edits bound its work. */
  recordNow(): void {
    for (const work = this.record(unlimited); work.next().done !== true;);
  }

  /** Call it once for each revision, after its last change. */
  *record(budget: WorkBudget, deployment: Deployment | null = null): SlicedWork {
    const { history, versions, table, revision, times } = this.keys;
    const { rows } = versions;
    if (this.isEmpty && deployment === null) return;
    const second = times.secondOf(revision);
    const deployed = deployment === null ? null : this.addDeployment(deployment, second);
    if (this.isEmpty) return;
    const numbered = deployment?.restores === 0 ? deployed : null;
    const edits = new Map<Journal, { bytes: number; readonly written: KeptVersion[] }>();
    // Most revisions have one change, which needs no search.
    const isSingle = history.length === 1 || rows.modRevision(history.at(history.length - 2)) < revision;
    const first = isSingle ? history.length - 1 : history.firstFrom(revision);
    for (let offset = first; offset < history.length; offset++) {
      if (budget.spendAndCheck(1)) yield;
      const change = history.at(offset);
      const { bytes, start, end } = table.location(rows.key(change));
      const innermost = this.prefixes.innermost(bytes, start, end);
      if (innermost === null || !(this.isUnleasedValue(change) || this.isUnleasedValue(rows.previous(change))))
        continue;
      const changeBytes = Math.max(editLimits.changeBytesMin, end - start + rows.length(rows.previous(change)));
      for (let journal: Journal | null = innermost; journal !== null; journal = journal.parent)
        journal.resumeAt(revision);
      const version = this.addChange(change, { ordinal: offset - first, second });
      for (let journal: Journal | null = innermost; journal !== null; journal = journal.parent) {
        budget.spend(recordCost);
        if (journal === numbered) continue;
        const edit = edits.get(journal) ?? { bytes: 0, written: [] };
        edits.set(journal, edit);
        edit.bytes += changeBytes;
        edit.written.push(version);
      }
    }
    for (const [journal, edit] of edits) {
      journal.addEdit({ revision, second, ...edit });
      this.changed.add(journal);
      this.editSizes.update(journal);
      while (journal.hasExcessEdits) yield* this.mergeOldestEdit(journal, budget);
    }
    for (let journal = this.editSizes.excessive; journal !== null; journal = this.editSizes.excessive)
      yield* this.mergeOldestEdit(journal, budget);
    if (numbered !== null && deployment !== null) yield* this.evict(numbered, deployment.keptMax, budget);
  }

  /** Call it before the store skips the revisions between these two. */
  onSkip({ before, after }: RevisionGap): void {
    if (this.isEmpty) return;
    const last = this.skips.at(-1);
    this.skips =
      last?.after === before ? this.skips.with(-1, { before: last.before, after }) : [...this.skips, { before, after }];
  }

  /** Evicts the deployments of each prefix. */
  *limit(count: number, budget: WorkBudget): SlicedWork {
    for (const journal of this.prefixes.all) yield* this.evict(journal, count, budget);
  }

  /** Drops what only revisions before `revision` show, except the deletes that are hotfixes. A prefix without keys and later changes is forgotten. */
  *erase(revision: number, budget: WorkBudget): SlicedWork {
    const unused = new Set<Journal>();
    this.generation++; // the caller drops types too
    yield* this.eachKey(everything, budget, (key) => this.spareDelete(key, revision));
    for (const journal of this.prefixes.all) {
      yield* this.raiseFloor(journal, revision, budget);
      if (journal.isEmpty && this.keys.count(journal.range) === 0) unused.add(journal);
    }
    this.skips = this.skips.filter(({ after }) => after > revision);
    yield* this.remove(unused, budget);
  }

  /** Gives up the revisions before `revision` of the prefixes of a key, whose value there is lost. */
  abandon(key: Uint8Array, revision: number): void {
    for (const journal of this.prefixes.covering(key)) Array.from(this.raiseFloor(journal, revision, unlimited));
  }

  /** The oldest revision whose type a key needs, given as text. */
  readonly oldestRevisionOf = (key: string): number => {
    const { compactedRevision } = this.keys.history;
    if (this.isEmpty) return compactedRevision;
    return Math.min(compactedRevision, ...this.prefixes.covering(keyBytes(key)).map(({ floor }) => floor));
  };

  /** In the order of their prefixes, and unaffected by later changes. */
  journalStates(): readonly JournalState[] {
    return this.prefixes.all.map(({ state }) => state);
  }

  /** Adds a journal of an image, after the kept versions. Returns false if it is out of order. */
  restoreJournal(state: JournalState): boolean {
    const { prefix } = state;
    const last = this.prefixes.all.at(-1);
    if (last !== undefined && compareBytes(last.prefix, prefix) >= 0) return false;
    const journal = Journal.restored(state, (revision) => {
      const written: KeptVersion[] = [];
      for (const version of this.kept.from({ revision, ordinal: 0 })) {
        if (version.revision !== revision) break;
        if (isPrefixOf(prefix, this.keys.table.bytes(version.key))) written.push(version);
      }
      return written;
    });
    this.prefixes.add(journal);
    this.changed.add(journal);
    this.editSizes.update(journal);
    return true;
  }

  /** The contribution to the state hash. Format (0.7.0): a store without deployments contributes nothing, and keeps its hash. */
  hashNumbers(): readonly number[] {
    if (this.isEmpty) return [];
    this.measure();
    const skips = this.skips.flatMap(({ before, after }) => [before, after]);
    return [...this.journalsHash.numbers(), ...this.kept.hashNumbers(), ...skips];
  }

  private containing(range: KeyRange): readonly Journal[] {
    if (this.isEmpty || (range.end !== null && compareBytes(range.start, range.end) >= 0)) return [];
    return this.prefixes.covering(range.start).filter((journal) => journal.contains(range));
  }

  private journalOf(prefix: Uint8Array): Journal | null {
    const journal = this.prefixes.innermost(prefix);
    return journal?.prefix.length === prefix.length ? journal : null;
  }

  /** Returns the journal of the prefix; null for a rollback of a prefix that has none. */
  private addDeployment(
    { prefix, restores, undoneTo, check }: DeploymentOperation,
    second: number | null,
  ): Journal | null {
    const { revision, versions, history } = this.keys;
    const { author, annotation } = versions.attributionOf(history.at(history.length - 1));
    const origin = {
      revision,
      second,
      author,
      message: annotation?.message ?? "",
      ...(restores === 0 && check && { check }),
    };
    let journal = this.journalOf(prefix);
    if (journal === null) {
      if (restores !== 0) return null;
      this.prefixes.add((journal = new Journal(Uint8Array.from(prefix), revision - 1)));
    }
    this.generation++;
    this.changed.add(journal);
    // A return to the deployment in effect undoes the delete of the prefix, also for the inner owners that ended with it.
    const ended = restores > 0 && restores === journal.deployments.at(-1)?.number && journal.ownership.at(-1)?.to;
    for (const inner of ended ? this.prefixes.overlapping(journal.range) : [])
      if (inner.prefix.length > prefix.length && inner.ownership.at(-1)?.to === ended) this.setOwner(inner, true);
    if (restores === 0) journal.addDeployment(origin);
    else journal.addRollback({ ...origin, number: restores === restoresNone ? 0 : restores, undoneTo });
    return journal;
  }

  private isUnleasedValue(row: Row): boolean {
    const { versions } = this.keys;
    return !versions.isTombstone(row) && versions.rows.lease(row) === 0;
  }

  /** Keeps a change and the value that it has replaced. */
  private addChange(change: Row, { ordinal, second }: Pick<KeptVersion, "ordinal" | "second">): KeptVersion {
    const { kept } = this;
    const { versions, times, revision } = this.keys;
    const { rows } = versions;
    const key = rows.key(change);
    const replaced = rows.previous(change);
    const last = kept.of(key).at(-1);
    if (last !== undefined) kept.setEnd(last, revision);
    else if (this.isUnleasedValue(replaced)) {
      const from = rows.modRevision(replaced);
      kept.add({ key, row: replaced, revision: from, end: revision, ordinal: unlisted, second: times.secondOf(from) });
    }
    const row = rows.lease(change) === 0 ? change : noRow;
    const version = kept.add({ key, row, revision, end: Infinity, ordinal, second });
    this.prune(key, kept.of(key).length - 2);
    return version;
  }

  private *mergeOldestEdit(journal: Journal, budget: WorkBudget): SlicedWork {
    const { kept } = this;
    const step = journal.mergeOldestEdit();
    this.editSizes.update(journal);
    mark("past: edit merged");
    this.generation++;
    this.changed.add(journal); // it may have been measured between two slices
    for (const { key, revision } of step.merged) {
      this.prune(key, kept.positionAt(key, revision));
      if (budget.spendAndCheck(recordCost)) yield;
    }
    if (step.following === null) yield* this.sweep(journal.range, budget);
    for (const { key, revision } of step.following ?? []) {
      this.prune(key, kept.positionAt(key, revision - 1));
      if (budget.spendAndCheck(recordCost)) yield;
    }
  }

  /** Drops the version at `position` unless it is needed, and then those after it that were kept only for its sake. */
  private prune(key: KeyNumber, position: number): void {
    const { kept } = this;
    for (let version = kept.of(key)[position]; version !== undefined; version = kept.of(key)[position]) {
      if (this.isNeeded(version, position > 0)) return;
      kept.removeAt(key, position);
    }
  }

  /**
   * A replaced value is needed while a readable revision shows it. A tombstone or a current value is needed only to list its
   * change: while its own revision is readable, or while it explains what became of an older version.
   */
  private isNeeded(version: KeptVersion, hasOlder: boolean): boolean {
    const { revision: from, end: to } = version;
    const isExplained = hasOlder || (to < Infinity && this.kept.isValue(version));
    const { bytes, start, end } = this.keys.table.location(version.key);
    for (let journal = this.prefixes.innermost(bytes, start, end); journal !== null; journal = journal.parent) {
      if (this.isSpared(version) || (from > journal.floor && journal.shows(from))) return true;
      if (isExplained && (to === Infinity || journal.showsAny({ from, to }))) return true;
    }
    return false;
  }

  /** Whether the version is a tombstone that has outlasted an erasure. */
  private isSpared(version: KeptVersion): boolean {
    return version.ordinal === unlisted && !this.kept.isValue(version);
  }

  /**
   * Before an erasure up to `revision`: spares the tombstone of a deployed key that was deleted by hand, so that the next apply
   * still finds the hotfix. Drops the spared tombstone once a newer deployment of its owner is in effect.
   */
  private spareDelete(key: KeyNumber, revision: number): void {
    const { kept } = this;
    const { table, versions } = this.keys;
    const erased = kept.of(key).slice(0, kept.positionAt(key, revision) + 1);
    const last = erased.at(-1);
    if (last === undefined) return;
    const journals = this.prefixes.covering(table.bytes(key));
    const wasDeployed = (version: KeptVersion): boolean =>
      kept.isValue(version)
        ? journals.some((one) => versions.metadata(version.row).createRevision <= one.deployedUpTo(version.end - 1))
        : this.isSpared(version);
    const isAccepted = (journal: Journal): boolean => {
      const deployed = journal.inEffectAt(revision);
      return deployed >= last.revision && journals.find((one) => one.isOwnerAt(deployed)) === journal;
    };
    const isHotfix =
      last.row !== noRow &&
      !kept.isValue(last) &&
      versions.attributionOf(last.row).annotation?.isDeployment !== true &&
      !journals.some(isAccepted) &&
      erased.some(wasDeployed);
    if (isHotfix) kept.unlist(last);
    const [first] = erased;
    if (first === undefined || !this.isSpared(first) || (isHotfix && first === last)) return;
    kept.removeAt(key, 0);
    this.prune(key, 0);
  }

  /** Keeps the newest `count` deployments, and the newest `count` that going back reaches, so failed checks evict no good one. */
  private *evict(journal: Journal, count: number, budget: WorkBudget): SlicedWork {
    this.generation++;
    if (journal.dropSkipped(count)) {
      this.changed.add(journal);
      yield* this.sweep(journal.range, budget);
    }
    yield* this.raiseFloor(journal, journal.floorFor(count), budget);
  }

  private *raiseFloor(journal: Journal, floor: number, budget: WorkBudget): SlicedWork {
    if (budget.spendAndCheck(checkCost)) yield;
    if (floor <= journal.floor) return;
    mark("past: floor raised");
    this.generation++;
    this.changed.add(journal);
    journal.raiseFloor(floor);
    yield* this.sweep(journal.range, budget);
    this.editSizes.update(journal);
  }

  private *remove(journals: ReadonlySet<Journal>, budget: WorkBudget): SlicedWork {
    if (journals.size === 0) return;
    this.generation++;
    this.prefixes.remove(journals);
    for (const journal of journals) {
      this.unmeasure(journal);
      this.changed.delete(journal);
      this.editSizes.remove(journal);
    }
    if (this.isEmpty) this.skips = [];
    for (const { range } of this.isEmpty ? [{ range: everything }] : journals) yield* this.sweep(range, budget);
  }

  /** Drops the versions and the types of a range that are not needed. */
  private *sweep(range: KeyRange, budget: WorkBudget): SlicedWork {
    const { kept } = this;
    const { types, history } = this.keys;
    yield* this.eachKey(range, budget, (key) => {
      for (let position = 0; position < kept.of(key).length; position++) this.prune(key, position);
    });
    const isHidden = (key: string, from: number, to: number): boolean =>
      to <= history.compactedRevision &&
      !this.prefixes.covering(keyBytes(key)).some((one) => one.showsAny({ from, to }));
    yield* types.compact(
      { oldestOf: this.oldestRevisionOf, compactedRevision: history.compactedRevision, range, isHidden },
      budget,
    );
  }

  /** `visit` may drop the versions of its key. */
  private *eachKey(range: KeyRange, budget: WorkBudget, visit: (key: KeyNumber) => void): SlicedWork {
    const { kept } = this;
    for (let { start } = range; ;) {
      const [key] = kept.keysIn({ start, end: range.end });
      if (key === undefined) return;
      start = successor(this.keys.table.bytes(key));
      const cost = recordCost + checkCost * kept.of(key).length;
      visit(key);
      if (budget.spendAndCheck(cost)) yield;
    }
  }

  private measure(): void {
    for (const journal of this.changed) {
      this.unmeasure(journal);
      const measure = { hash: journal.hash(), bytes: journal.bytes };
      this.measures.set(journal, measure);
      this.journalsHash.add(measure.hash);
      this.journalsBytes += measure.bytes;
    }
    if (this.changed.size > 0) this.changed.clear();
  }

  private unmeasure(journal: Journal): void {
    const measure = this.measures.get(journal);
    if (measure === undefined) return;
    this.measures.delete(journal);
    this.journalsHash.subtract(measure.hash);
    this.journalsBytes -= measure.bytes;
  }
}

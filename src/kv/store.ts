/**
 * The replicated key-value store: the state machine that `commands` entries are applied to, with the revisions of an
 * MVCC store. Keeps every version since the compacted revision, in memory.
 */
import { Rules } from "../auth/rules.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import type { Entry, Index } from "../raft/mod.ts";
import type { CommandCursor } from "../wire/mod.ts";
import {
  areOfSingleKeys,
  payloadCursor,
  payloadStamp,
  QueryCursor,
  writeGetAnswer,
  writeSettingsAnswer,
  writeAliasesAnswer,
} from "../wire/mod.ts";
import { answerChanges } from "./changes.ts";
import { Application, applyToKeys, newResult, skipAll } from "./application.ts";
import { Restoration, StoreImage } from "./images/mod.ts";
import { answerLease, answerLeases } from "./lease_queries.ts";
import { batchKeysMax, KeyBatch, noRow } from "./memory/mod.ts";
import type { LeaseListener, LeaseTime } from "./leases.ts";
import { addsData, growthBy } from "./growth.ts";
import { type ImportedState, importState } from "./imported_state.ts";
import { LongRead } from "./long_read.ts";
import { answerCount, answerGet, answerHistory, isReadable } from "./queries.ts";
import type { ImageSink, ImageSource, ReadEnd, ReadOptions, StateMachine, StoreMemory } from "./state_machine.ts";
import { StoreBefore, markOf } from "./store_before.ts";
import { type CursorRange, RangeCursor } from "./range_cursor.ts";
import type { Records } from "./records.ts";
import type { Spaces } from "./spaces.ts";
import { StoreState } from "./store_state.ts";
import { Pace } from "./work.ts";

/** How many times the memory that the settings allow the history may take for clients that read page by page. */
const heldBytesFactor = 4;

/** How far beyond a limit the history may grow: this share of it, and no further than the most. Requests wait for a compaction, so it must not grow too large. */
const excessShare = 1 / 10;
const excessRevisionsMax = 1000;
const excessBytesMax = 4 * 1024 * 1024;

export class Store implements StateMachine {
  private state: StoreState;
  private readonly result = newResult();
  /** Filled in anew for each request. */
  private readonly gets = new KeyBatch();
  private lastApplied: Index = 0;
  private leaseListener: LeaseListener | null = null;
  /** The entry of which a part is applied, and what shows until the rest is, too; null between entries. */
  private underWay: { readonly application: Application; readonly before: StoreBefore } | null = null;

  /** `hashSeed` is for where keys lie in memory, and nothing else: a secret keeps others from making all of them meet in one place. */
  constructor(private readonly hashSeed = 0) {
    this.state = new StoreState(hashSeed);
  }

  /** A store with the contents of another system, at log index 1. Throws {@link CorruptError}. */
  static imported(source: ImportedState): Store {
    const store = new Store();
    importState(store.state, source);
    store.lastApplied = 1;
    return store;
  }

  get appliedIndex(): Index {
    return this.lastApplied;
  }

  /** 1 for the empty store; rises by one with each command that changes a key. */
  get revision(): number {
    return this.underWay === null ? this.state.keys.revision : this.underWay.before.mark.revision;
  }

  get keyCount(): number {
    return this.underWay === null ? this.state.keys.size : this.underWay.before.mark.keyCount;
  }

  get level(): number {
    return this.state.level;
  }

  get settings(): StoreState["settings"] {
    return (this.underWay?.before.mark ?? this.state).settings;
  }

  get rules(): Rules {
    return this.underWay === null ? this.state.rules : this.underWay.before.mark.rules;
  }

  get spaces(): Spaces {
    return this.underWay === null ? this.state.spaces : this.underWay.before.mark.spaces;
  }

  get records(): Records {
    return this.underWay === null ? this.state.records : this.underWay.before.mark.records;
  }

  get isApplying(): boolean {
    return this.underWay !== null;
  }

  get memory(): StoreMemory {
    const { dataBytes, versions, history, table } = this.state.keys;
    return { data: dataBytes, values: versions.heldBytes, history: history.bytes, names: table.keyBytesHeld };
  }

  /** Throws {@link CorruptError}, naming the index, before anything of a damaged entry is applied. */
  apply(entry: Entry, results: ByteWriter | null): void {
    while (!this.applySlice(entry, results, Infinity));
  }

  applySlice(entry: Entry, results: ByteWriter | null, keysMax: number): boolean {
    assert(entry.index === this.lastApplied + 1, "entry applied out of order");
    switch (entry.kind) {
      case "commands":
        if (!this.applyCommands(entry, results, keysMax)) return false;
        break;
      case "noop":
      case "membership":
        break; // not ours, but it has an index
      default:
        unreachable(entry.kind);
    }
    this.lastApplied = entry.index;
    return true;
  }

  private applyCommands(entry: Entry, results: ByteWriter | null, keysMax: number): boolean {
    if (this.underWay === null) {
      const commands = checkedCursor(entry);
      const stamp = payloadStamp(entry.payload);
      if (areOfSingleKeys(commands.commands)) {
        if (this.state.rules.isOutdated(stamp)) skipAll(this.state, commands, { result: this.result, results });
        else applyToKeys(this.state, commands, { result: this.result, results });
        return true;
      }
      const application = new Application(this.state, { index: entry.index, stamp, commands }, results);
      const mark = markOf(this.state);
      if (application.run(keysMax)) return true;
      this.underWay = { application, before: new StoreBefore(mark, this.state) };
      return false;
    }
    if (!this.underWay.application.run(keysMax)) return false;
    this.underWay = null;
    return true;
  }

  read(queries: Uint8Array, answers: ByteWriter, options: ReadOptions): ReadEnd {
    const { clock, answersBytesMax, keysMax = Infinity, begun = null } = options;
    const { keys } = this.state;
    let long = begun?.table === keys.table ? begun : null; // else a snapshot took the place of what it has read
    if (long?.resume(keys, keysMax) === false) return long;
    const query = new QueryCursor(queries);
    for (let more = query.next(); more;) {
      if (clock === null && query.asksForTime) return "needsClock";
      if (this.underWay === null && query.isGet) more = this.answerGets(query, answers);
      else {
        long ??= new LongRead(keys.table, keysMax);
        const end = this.answer(query, answers, options, long);
        if (end !== "answered") return end;
        more = query.next();
      }
      if (answers.length > answersBytesMax) return "tooLarge";
    }
    return "answered";
  }

  /** Answers the gets that `query` comes to, some at a time. Returns whether it shows another query then. */
  private answerGets(query: QueryCursor, answers: ByteWriter): boolean {
    const { gets } = this;
    const { keys } = this.state;
    gets.count = 0;
    let more = true;
    for (; more && query.isGet && gets.count < batchKeysMax; more = query.next()) gets.add(query);
    keys.findAll(query.queries, gets);
    const { found, count } = gets;
    for (let i = 0; i < count; i++) writeGetAnswer(answers, keys.revision, keys.show(found[i] ?? noRow));
    return more;
  }

  /** Answers one query: from the state before the entry that is being applied, if there is one. */
  private answer(query: QueryCursor, answers: ByteWriter, options: ReadOptions, long: LongRead): ReadEnd {
    const decoded = query.decode();
    const before = this.underWay?.before;
    if (before?.canAnswer(decoded) === false) return "unsettled";
    const keys = before?.keys ?? this.state.keys;
    const { settings } = before?.mark ?? this.state;
    switch (decoded.kind) {
      case "get":
        answerGet(keys, decoded, answers);
        break;
      case "range": {
        const revision = decoded.revision ?? keys.revision;
        if (!isReadable(keys, revision, answers)) break;
        const page = long.page(query.keyStart, decoded, keys);
        if (page?.hasMore !== false) options.onPage?.(revision); // the rest of this page is read there, or the next
        if (page === null) return decoded.revision === null ? "unsettled" : long;
        page.write(keys, answers);
        break;
      }
      case "history":
        answerHistory(keys, decoded, answers);
        break;
      case "settings":
        writeSettingsAnswer(answers, { revision: keys.revision, settings });
        break;
      case "lease":
        assert(options.clock !== null, "lease query without a clock");
        answerLease(this.state.keys, decoded, options.clock, answers);
        break;
      case "leases":
        assert(options.clock !== null, "lease query without a clock");
        answerLeases(this.state.keys, decoded, options.clock, answers);
        break;
      case "aliases":
        writeAliasesAnswer(
          answers,
          decoded.ids.map((id) => keys.aliasOf(id)),
        );
        break;
      case "changes":
        answerChanges(keys, decoded, answers);
        break;
      case "count":
        if (answerCount(keys, decoded, answers)) options.onPage?.(decoded.revision ?? keys.revision);
        break;
      default:
        unreachable(decoded);
    }
    return "answered";
  }

  openRange(range: CursorRange, onPage: (revision: number) => void): RangeCursor | null {
    return range.revision > this.revision ? null : new RangeCursor(this.state.keys, range, onPage);
  }

  addsData(commands: Uint8Array): boolean {
    return addsData(this.state, commands);
  }

  growthBy(commands: Uint8Array): number {
    return growthBy(this.state, commands);
  }

  /** Null, or what its settings allow to be compacted: so much more than the limit that it happens seldom. */
  get compactionDue(): number | null {
    if (this.underWay !== null) return null;
    const { keys, settings } = this.state;
    const { compactedRevision, bytes } = keys.history;
    const kept = settings.history_revisions;
    const byCount = keys.revision - compactedRevision > withExcess(kept, excessRevisionsMax) ? keys.revision - kept : 0;
    const bytesMax = settings.history_bytes;
    const byBytes = bytes > withExcess(bytesMax, excessBytesMax) ? keys.history.revisionToHold(bytesMax) : 0;
    const due = Math.max(byCount, byBytes);
    return due > compactedRevision ? due : null;
  }

  compactionDueBefore(held: number): number | null {
    const { keys, settings } = this.state;
    const { compactedRevision, bytes } = keys.history;
    const isHeld = bytes <= heldBytesFactor * settings.history_bytes;
    if (isHeld && held <= compactedRevision) return null; // without a look at what would be due, which takes time
    const due = this.compactionDue;
    return due === null || !isHeld ? due : Math.min(due, held);
  }

  leases(): Iterable<LeaseTime> {
    return this.state.keys.leases.all();
  }

  listenToLeases(listener: LeaseListener): void {
    this.leaseListener = listener;
    this.state.keys.leases.listener = listener;
  }

  stateHash(): string {
    return this.underWay === null ? this.state.hash() : this.underWay.before.mark.stateHash;
  }

  /** What {@link stateHash} must be, computed anew from all keys and values: slow, to check it. */
  recomputeStateHash(): string {
    return this.state.recomputeHash();
  }

  /** Makes the rules count no more, of a store that no log belongs to yet: the way back in where no password is known. */
  liftRules(): void {
    const lifted = this.state.rules.after([{ kind: "disable" }]);
    if (lifted instanceof Rules) this.state.rules = lifted; // else nothing is enforced
  }

  /** Replaces the directory of spaces, of a store that no log belongs to yet. */
  replaceSpaces(spaces: Spaces): void {
    this.state.spaces = spaces;
  }

  /** Replaces the cluster records. Only for a store that is being restored and has no log yet. */
  replaceRecords(records: Records): void {
    this.state.records = records;
  }

  /** Skips revisions. Only for a store that is being restored and has no log yet. */
  bumpRevision(by: number): void {
    this.state.keys.revision += by;
  }

  /** Drops the whole history. Only for a store that is being restored and has no log yet. */
  compactAll(): void {
    const pace = new Pace();
    pace.begin(Infinity);
    Array.from(this.state.keys.compact(this.revision, pace));
  }

  image(): ImageSource {
    assert(this.underWay === null, "image opened while an entry is applied in part");
    return new StoreImage(this.state, this.lastApplied);
  }

  restore(appliedIndex: Index): ImageSink {
    const restoration = new Restoration(appliedIndex, new StoreState(this.hashSeed));
    return {
      push: (slice) => restoration.push(slice),
      finish: () => {
        const state = restoration.finish();
        assert(appliedIndex >= this.lastApplied, "image older than the store");
        this.state = state; // with its index, in one step (rule P14)
        this.underWay = null; // the image holds that entry
        state.keys.leases.listener = this.leaseListener;
        this.lastApplied = appliedIndex;
        this.leaseListener?.onReplaced();
      },
    };
  }
}

/** `limit` and what may go beyond it, which is at most `excessMax`. */
function withExcess(limit: number, excessMax: number): number {
  return limit + Math.min(limit * excessShare, excessMax);
}

function checkedCursor(entry: Entry): CommandCursor {
  try {
    return payloadCursor(entry.payload);
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    throw new CorruptError(`entry ${entry.index} holds no valid commands: ${error.message}`, { cause: error });
  }
}

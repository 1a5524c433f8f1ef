/**
 * A read that spans several slices, with entries applied between them. It serves all queries from the state at which it
 * began. Only leases, which have no history, are read from the current state.
 */
import { ByteWriter } from "../lib/byte_writer.ts";
import type { Index } from "../raft/mod.ts";
import { type ReadEnd, Reading, type ReadOptions, type ReadSource } from "./reading.ts";
import { markOf, StoreBefore } from "./store_before.ts";
import type { StoreState } from "./store_state.ts";
import { Pace } from "./work.ts";

/** After this many attempts were overtaken by compactions or snapshots, the read runs to its end in one call. */
const overtakenMax = 3;

interface Attempt {
  readonly index: Index;
  readonly state: StoreState;
  readonly before: StoreBefore;
  readonly reading: Reading;
  readonly answers: ByteWriter;
}

export class LongRead {
  private attempt: Attempt | null = null;
  private overtaken = 0;

  constructor(
    private readonly queries: Uint8Array,
    private readonly current: () => ReadSource & { readonly appliedIndex: Index },
  ) {}

  /** The index of the last entry that the responses reflect. */
  get index(): Index {
    return this.attempt?.index ?? this.current().appliedIndex;
  }

  /** Runs one slice. Call it again while it returns `unfinished`. Only the last call appends to `answers`. */
  step(answers: ByteWriter, options: ReadOptions): ReadEnd {
    if (options.pace?.isSpent === true) return "unfinished";
    const { state, isApplying } = this.current();
    if (this.attempt !== null && this.attempt.state !== state) return this.startOver();
    const isFirst = this.attempt === null;
    const attempt = (this.attempt ??= this.begin());
    const { before, reading } = attempt;
    const isUnpaced = this.overtaken >= overtakenMax;
    const end = reading.run(
      { state, before, isApplying },
      isUnpaced ? { ...options, pace: new Pace(Infinity) } : options,
    );
    if (end === "unsettled" && !isFirst) return reading.isAtLeases ? "unfinished" : this.startOver();
    // Most reads end long before their revision is compacted, so only a later attempt delays compaction.
    if (end === "unfinished" && this.overtaken > 0) options.onPage?.(before.mark.revision);
    if (end === "answered") answers.bytes(attempt.answers.peek());
    return end;
  }

  private begin(): Attempt {
    const { state, before, appliedIndex: index } = this.current();
    const answers = new ByteWriter();
    const reading = new Reading(this.queries, answers);
    return { index, state, before: before ?? new StoreBefore(markOf(state), state), reading, answers };
  }

  private startOver(): ReadEnd {
    this.attempt = null;
    this.overtaken++;
    return "unfinished";
  }
}

/**
 * A read that spans several slices, with entries applied between them. It serves all queries from the state at which it
 * began. Only leases, which have no history, are read from the current state.
 */
import { ByteWriter } from "../lib/byte_writer.ts";
import type { Index } from "../raft/mod.ts";
import { type ReadStatus, QueryExecutor, type ReadOptions, type ReadSource } from "./query_executor.ts";
import { summarizeStore, PriorStore } from "./prior_store.ts";
import type { StoreState } from "./store_state.ts";
import { WorkBudget } from "./work.ts";

/** After this many attempts were overtaken by compactions or snapshots, the read runs to its end in one call. */
const restartsMax = 3;

type CurrentState = ReadSource & { readonly appliedIndex: Index };

interface Attempt {
  readonly index: Index;
  readonly state: StoreState;
  readonly before: PriorStore;
  readonly executor: QueryExecutor;
  readonly responses: ByteWriter;
}

export class LongRead {
  private attempt: Attempt | null = null;
  private restarts = 0;

  constructor(
    private readonly queries: Uint8Array,
    /** Null while the store has no state. */
    private readonly current: () => CurrentState | null,
  ) {}

  /** The index of the last entry that the responses reflect. */
  get index(): Index {
    return this.attempt?.index ?? this.current()?.appliedIndex ?? 0;
  }

  /** Runs one slice. Call it again while it returns `unfinished`. Only the last call appends to `responses`. */
  step(responses: ByteWriter, options: ReadOptions): ReadStatus {
    if (options.budget?.isSpent === true) return "unfinished";
    const current = this.current();
    if (current === null) return "unsettled";
    const { state, isApplying } = current;
    if (this.attempt !== null && this.attempt.state !== state) return this.restart();
    const isFirst = this.attempt === null;
    const attempt = (this.attempt ??= this.begin(current));
    const { before, executor } = attempt;
    const isUnlimited = this.restarts >= restartsMax;
    const outcome = executor.run(
      { state, before, isApplying },
      isUnlimited ? { ...options, budget: new WorkBudget(Infinity) } : options,
    );
    if (outcome === "unsettled" && !isFirst) return executor.isAtLeaseQuery ? "unfinished" : this.restart();
    // Most reads end long before their revision is compacted, so only a later attempt delays compaction.
    if (outcome === "unfinished" && this.restarts > 0) options.onPage?.(before.summary.revision);
    if (outcome === "answered") responses.bytes(attempt.responses.peek());
    return outcome;
  }

  private begin({ state, before, appliedIndex: index }: CurrentState): Attempt {
    const responses = new ByteWriter();
    const reading = new QueryExecutor(this.queries, responses);
    return {
      index,
      state,
      before: before ?? new PriorStore(summarizeStore(state), state),
      executor: reading,
      responses,
    };
  }

  private restart(): ReadStatus {
    this.attempt = null;
    this.restarts++;
    return "unfinished";
  }
}

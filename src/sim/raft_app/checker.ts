/**
 * Compares every instance of an application's state machine with a reference instance, after each command. The
 * reference and a twin never restore a snapshot, which separates nondeterminism from an incomplete snapshot.
 */
import { inspect, isDeepStrictEqual } from "node:util";
import {
  type ApplyContext,
  type Codec,
  createMachine,
  isIterator,
  messagePack,
  RejectedError,
  type StateMachine,
} from "../../raft_app/mod.ts";
import { type FailureKind, type SimulateOptions, SimulationError, type SimulationRandom } from "./types.ts";
import { DeferredWork, type DeferredCallback } from "./deferred_work.ts";

/** What is visible of an instance after a command. All values are copies. */
interface Observation {
  readonly outcome: { readonly result: unknown } | { readonly rejected: string };
  readonly state: unknown;
  readonly responses: readonly unknown[];
}

interface Step {
  readonly command: unknown;
  readonly context: ApplyContext;
  readonly queries: readonly unknown[];
}

const queriesPerStep = 2;
const stepsPerCatchUp = 8;

export class Checker {
  readonly codec: Codec;
  readonly steps: Step[] = [];
  /** The reference's observation for each step. */
  readonly expected: Observation[] = [];
  /** The first failure. It is kept here because the driver wraps exceptions of `apply`. */
  failure: SimulationError | null = null;
  restores = 0;
  readonly deferred = new DeferredWork();
  /** What each instance has scheduled. Only the reference's callbacks are run. */
  private readonly scheduled = new WeakMap<StateMachine, Set<DeferredCallback>>();
  private references: readonly [StateMachine, StateMachine] | null = null;
  /** An instance that never takes a snapshot. */
  private unobserved: StateMachine | null = null;
  private lagging: StateMachine | null = null;
  /** The clocks and random sources that `apply` has called. */
  private readonly ambientCalls = new Set<string>();
  private isInApply = false;

  constructor(
    private readonly options: SimulateOptions,
    private readonly seed: number,
    private readonly random: SimulationRandom,
  ) {
    this.codec = options.codec ?? messagePack;
  }

  /** Creates the state machine of a replica. */
  newMachine(): StateMachine {
    const machine = this.create();
    let restoredAt: "never" | "now" | number = "never";
    return {
      apply: (command, context) => {
        if (restoredAt === "now") restoredAt = context.sequence - 1;
        const step = this.steps[context.sequence - 1] ?? this.extend(command, context);
        if (!isDeepStrictEqual([command, context], [step.command, step.context]))
          this.fail("replication", `replicas disagree on command ${context.sequence}`);
        const { outcome } = this.compare(machine, step, restoredAt === "never" ? null : restoredAt);
        if ("rejected" in outcome) throw new RejectedError(outcome.rejected);
        return outcome.result;
      },
      query: (query) => this.within(machine, () => machine.query(query)),
      snapshot: () => machine.snapshot(),
      stableSnapshots: machine.stableSnapshots === true,
      restore: (state) => {
        this.restores++;
        restoredAt = "now";
        this.guard("snapshot", "restore", () => this.within(machine, () => machine.restore(state)));
      },
      validate: (command) => this.within(machine, () => machine.validate?.(command)),
      close: () => machine.close?.(),
    };
  }

  onAmbientCall(name: string): void {
    if (this.isInApply) this.ambientCalls.add(name);
  }

  fail(kind: FailureKind, reason: string, cause?: unknown): never {
    const commands = this.steps.map(({ command }) => command);
    this.failure ??= new SimulationError(reason, { kind, seed: this.seed, commands, cause });
    throw this.failure;
  }

  close(): void {
    for (const machine of this.references ?? []) machine.close?.();
    this.lagging?.close?.();
    this.unobserved?.close?.();
  }

  /** `onApplied` has reported `sequence` after `previous`. Only rejected commands may lie between them. */
  checkReported(previous: number, sequence: number): void {
    const skipped = this.expected.slice(previous, sequence - 1);
    if (sequence <= previous || skipped.some(({ outcome }) => "result" in outcome))
      this.fail("replication", `onApplied reported command ${sequence} after command ${previous}`);
  }

  /** `records` are the state in a backup that was taken after command `sequence`. */
  checkBackup(sequence: number, records: readonly Uint8Array[]): void {
    const expected = this.expected[sequence - 1];
    const parts = records.map((record) => this.codec.decode(record));
    if (expected !== undefined && ![parts, parts[0]].some((state) => isDeepStrictEqual(state, expected.state)))
      this.fail("snapshot", `a backup after command ${sequence} differs from the state at that moment`);
  }

  private create(): StateMachine {
    const pending = new Set<DeferredCallback>();
    const machine = this.deferred.collect(pending, () => createMachine(this.options.machine));
    this.scheduled.set(machine, pending);
    return machine;
  }

  private within<T>(machine: StateMachine, body: () => T): T {
    return this.deferred.collect(this.scheduled.get(machine) ?? new Set(), body);
  }

  /** Runs code of `machine` that must not change `state`. Its exceptions do not matter. */
  private checkUnchanged(machine: StateMachine, state: unknown, what: string, body: () => unknown): void {
    try {
      this.within(machine, body);
    } catch {
      // A validator throws for an invalid command.
    }
    const after = this.stateOf(machine);
    if (!isDeepStrictEqual(state, after))
      this.fail(
        "mutation",
        `${what} changed the ${difference("state", state, after)}; only apply and restore may do so`,
      );
  }

  private runScheduled(machine: StateMachine, state: unknown): void {
    const pending = this.scheduled.get(machine) ?? new Set();
    for (const callback of [...pending]) {
      if (!pending.has(callback)) continue;
      if (callback.name !== "setInterval") pending.delete(callback);
      this.checkUnchanged(machine, state, `a callback of ${callback.name}`, callback.run);
    }
  }

  /** Starts a snapshot that claims to be stable. Returns a function that reads the rest and compares it with `state`. */
  private openStable(machine: StateMachine, step: Step, state: unknown): () => void {
    const parts = machine.stableSnapshots === true ? machine.snapshot() : null;
    if (!isIterator(parts)) return () => undefined;
    const first = parts.next();
    const seen = first.done === true ? [] : [this.copy(first.value)];
    return () => {
      if (first.done !== true) for (const part of parts) seen.push(this.copy(part));
      if (!isDeepStrictEqual(seen, state))
        this.fail(
          "snapshot",
          `stableSnapshots is set, but ${nameOf(step)} changed an open snapshot in ${difference("state", state, seen)}`,
        );
    };
  }

  /** Applies a newly committed command to the reference and its twin. */
  private extend(command: unknown, context: ApplyContext): Step {
    const { query } = this.options;
    const [reference, twin] = (this.references ??= [this.create(), this.create()]);
    const queries =
      query === undefined ? [undefined] : Array.from({ length: queriesPerStep }, () => query(this.random));
    const step = { command, context, queries };
    this.steps.push(step);
    const before = this.expected.at(-1)?.state ?? this.stateOf(reference);
    const restored = context.sequence % stepsPerCatchUp === 0 ? this.catchUpWith(reference) : null;
    if (reference.validate !== undefined)
      this.checkUnchanged(reference, before, `validating ${nameOf(step)}`, () =>
        reference.validate?.(this.copy(command)),
      );
    const finishSnapshot = this.openStable(reference, step, before);
    const observed = this.observe(reference, step, "exception");
    this.expected.push(observed);
    finishSnapshot();
    if (!isDeepStrictEqual(observed.state, this.stateOf(reference)))
      this.fail(
        "mutation",
        `two snapshots differ although only the queries ${show(queries)} ran between them; snapshot and query must not change the state`,
      );
    if ("rejected" in observed.outcome && !isDeepStrictEqual(before, observed.state))
      this.fail(
        "mutation",
        `${nameOf(step)} was rejected but changed the ${difference("state", before, observed.state)}`,
      );
    this.runScheduled(reference, observed.state);
    this.compare(twin, step, null);
    this.compareUnobserved(step, observed);
    if (restored !== null) this.compare(restored, step, context.sequence - 1);
    return step;
  }

  /** All other instances take a snapshot after each command, so they would agree even if that changed their state. */
  private compareUnobserved(step: Step, { outcome, responses }: Observation): void {
    const machine = (this.unobserved ??= this.create());
    const own = {
      outcome: this.execute(machine, step, "mutation"),
      responses: step.queries.map((query) => this.runQuery(machine, query)),
    };
    if (isDeepStrictEqual(own, { outcome, responses })) return;
    const where = `after ${nameOf(step)} in ${difference("it", { outcome, responses }, own).replace("it.", "")}`;
    if (this.ambientCalls.size > 0)
      this.fail("nondeterministic", `two replicas differ ${where}; apply called ${[...this.ambientCalls].join(", ")}`);
    this.fail("mutation", `snapshot changes the state: a replica that takes none differs ${where}`);
  }

  /** Restores a snapshot into an instance that holds older state. Faults alone cause this in only some seeds. */
  private catchUpWith(reference: StateMachine): StateMachine {
    const lagging = (this.lagging ??= this.create());
    this.guard("snapshot", "restore", () => {
      const state = reference.snapshot();
      const copy = isIterator(state) ? Array.from(state, (part) => this.copy(part)).values() : this.copy(state);
      this.within(lagging, () => lagging.restore(copy));
    });
    return lagging;
  }

  private compare(machine: StateMachine, step: Step, restoredAt: number | null): Observation {
    const kind = restoredAt === null ? "nondeterministic" : "snapshot";
    const observed = this.observe(machine, step, kind);
    const expected = this.expected[step.context.sequence - 1];
    const pairs: (readonly [string, unknown, unknown])[] = [
      ["outcome", expected?.outcome, observed.outcome],
      ["state", expected?.state, observed.state],
      ...step.queries.map(
        (query, at) => [`query(${show(query)})`, expected?.responses[at], observed.responses[at]] as const,
      ),
    ];
    const differing = pairs.find(([, left, right]) => !isDeepStrictEqual(left, right));
    if (differing !== undefined) {
      const subject =
        restoredAt === null ? "two replicas differ" : `a replica restored at command ${restoredAt} differs`;
      const calls = this.ambientCalls.size === 0 ? "" : `; apply called ${[...this.ambientCalls].join(", ")}`;
      this.fail(
        calls === "" ? kind : "nondeterministic",
        `${subject} after ${nameOf(step)} in ${difference(...differing)}${calls}`,
      );
    }
    this.checkInvariant(machine, step, restoredAt === null ? "invariant" : "snapshot");
    return observed;
  }

  private observe(machine: StateMachine, step: Step, kind: FailureKind): Observation {
    const outcome = this.execute(machine, step, kind);
    const state = this.stateOf(machine);
    return { outcome, state, responses: step.queries.map((query) => this.runQuery(machine, query)) };
  }

  private execute(machine: StateMachine, step: Step, kind: FailureKind): Observation["outcome"] {
    return this.guard(kind, step, () => {
      this.isInApply = true;
      try {
        return { result: this.copy(this.within(machine, () => machine.apply(this.copy(step.command), step.context))) };
      } catch (error) {
        if (error instanceof RejectedError) return { rejected: error.message };
        throw error;
      } finally {
        this.isInApply = false;
      }
    });
  }

  /** A query may throw, but then it must throw on all replicas. */
  private runQuery(machine: StateMachine, query: unknown): unknown {
    try {
      return this.copy(this.within(machine, () => machine.query(query)));
    } catch (error) {
      return { threw: String(error) };
    }
  }

  private checkInvariant(machine: StateMachine, step: Step, kind: FailureKind): void {
    try {
      const verdict = this.options.invariant?.(machine);
      if (verdict instanceof Promise) throw new TypeError("it must be synchronous");
      if (verdict === false) throw new Error("it returned false");
    } catch (error) {
      this.fail(
        kind,
        `the invariant failed after ${nameOf(step)}: ${error instanceof Error ? error.message : String(error)}`,
        error,
      );
    }
  }

  private stateOf(machine: StateMachine): unknown {
    return this.guard("exception", "snapshot", () => {
      const state = machine.snapshot();
      return isIterator(state) ? Array.from(state, (part) => this.copy(part)) : this.copy(state);
    });
  }

  private guard<T>(kind: FailureKind, what: string | Step, body: () => T): T {
    try {
      return body();
    } catch (error) {
      return this.fail(kind, `${typeof what === "string" ? what : nameOf(what)} threw ${String(error)}`, error);
    }
  }

  private copy(value: unknown): unknown {
    return value === undefined ? value : this.codec.decode(this.codec.encode(value));
  }
}

function nameOf({ command, context }: Step): string {
  return `command ${context.sequence} ${show(command)}`;
}

/** A value on one line of bounded length. */
export function show(value: unknown): string {
  return inspect(value, { depth: 4, breakLength: Infinity, compact: true }).slice(0, 300);
}

/** Names the first field in which two values differ. */
function difference(path: string, left: unknown, right: unknown): string {
  if (typeof left === "object" && typeof right === "object" && left !== null && right !== null) {
    for (const [key, value] of Object.entries(left)) {
      const other: unknown = Reflect.get(right, key);
      if (key in right && !isDeepStrictEqual(value, other)) return difference(`${path}.${key}`, value, other);
    }
  }
  return `${path}: ${show(left)} versus ${show(right)}`;
}

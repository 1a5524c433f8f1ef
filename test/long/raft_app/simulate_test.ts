/** `proa/raft/testing` accepts correct state machines, and finds and replays each kind of mistake. */
import { expect, test } from "bun:test";
import process from "node:process";
import { RejectedError, startReplica, type StateMachine } from "../../../src/raft_library.ts";
import { simulate, SimulationError } from "../../../src/raft_testing.ts";
import { Journal, StableJournal } from "../../raft_app/journal.ts";

const seeds = Number(process.env["PROA_MACHINE_SEEDS"] ?? 4);

test("C1 no command is lost or applied twice, with any number of replicas", () => {
  for (const replicas of [1, 3, 5]) {
    const report = simulate({
      seeds,
      replicas,
      commands: 60,
      machine: () => new Journal(),
      command: (random) => (random.next() < 0.1 ? random.pick(["", "reject"]) : String(random.next())),
      invariant: ({ lines }) => new Set(lines).size === lines.length,
    });
    expect(Math.min(...Object.values(report))).toBeGreaterThan(0);
  }
}, 3_600_000);

test("a stable snapshot and a timer that leaves the state alone pass", () => {
  class Stable extends StableJournal {
    private readonly timer = setInterval(() => this.lines.length, 1000);
    close = (): void => clearInterval(this.timer);
  }
  const report = simulate({ seeds: 4, machine: () => new Stable(), command: (random) => `line ${random.next()}` });
  expect(report.restores).toBeGreaterThan(0);
});

interface State {
  sum: number;
  count: number;
}

function failureOf(mistake: (state: State) => Partial<StateMachine>, options = {}): SimulationError {
  const machine = (): StateMachine => {
    const state = { sum: 0, count: 0 };
    return {
      apply: (amount: number) => void Object.assign(state, { sum: state.sum + amount, count: state.count + 1 }),
      query: () => state,
      snapshot: () => state,
      restore: (saved) => Object.assign(state, saved),
      ...mistake(state),
    };
  };
  try {
    simulate({ machine, command: (random) => random.integer(1, 9), ...options });
  } catch (error) {
    if (error instanceof SimulationError) return error;
    throw error;
  }
  throw new Error("The simulation found nothing");
}

const mistakes: readonly (readonly [string, string, Parameters<typeof failureOf>[0]])[] = [
  ["nondeterministic", "Date.now()", (state) => ({ apply: () => (state.sum = Math.floor(Date.now() / 86_400_000)) })],
  ["nondeterministic", "new Date()", () => ({ apply: () => new Date() })],
  ["nondeterministic", "Math.random()", (state) => ({ apply: () => void (Math.random() < 0.02 && state.sum++) })],
  ["nondeterministic", "crypto.randomUUID()", () => ({ apply: () => crypto.randomUUID() })],
  ["snapshot", "query(undefined).count", (state) => ({ snapshot: () => ({ sum: state.sum }) })],
  [
    "snapshot",
    "state.sum",
    (state) => ({ restore: (saved: State) => Object.assign(state, saved, { sum: state.sum + saved.sum }) }),
  ],
  ["mutation", "only the queries", (state) => ({ query: () => state.count++ })],
  [
    "mutation",
    "was rejected",
    (state) => ({
      apply: () => {
        throw new RejectedError(String(state.count++));
      },
    }),
  ],
  ["mutation", "validating command 1", (state) => ({ validate: () => ++state.count })],
  [
    "mutation",
    "snapshot changes the state",
    (state) => ({ snapshot: () => Object.assign(state, { sum: state.sum % 5 }) }),
  ],
  ["mutation", "setInterval", (state) => (setInterval(() => (state.sum = 0), 1000).unref(), {})],
  ["mutation", "setTimeout", (state) => ({ apply: () => void setTimeout(() => state.count++, 1000) })],
  ["mutation", "queueMicrotask", (state) => ({ apply: () => queueMicrotask(() => state.count++) })],
  ["mutation", "then", (state) => ({ apply: () => void Promise.resolve().then(() => state.count++) })],
  [
    "snapshot",
    "changed an open snapshot",
    (state) => ({
      stableSnapshots: true,
      *snapshot() {
        yield state.sum;
        yield state.count;
      },
      restore: (parts: Iterable<number>) => ([state.sum = 0, state.count = 0] = parts),
    }),
  ],
  ["exception", "SyntaxError", () => ({ apply: () => JSON.parse("{") })],
  ["exception", "Float64Array", () => ({ snapshot: () => new Float64Array(1) })],
];

for (const [kind, text, mistake] of mistakes) {
  test(`finds and replays a failure of kind ${kind}: ${text}`, () => {
    const globals = [Date, Date.now, Math.random, performance.now, setTimeout, Promise.prototype.then];
    const failure = failureOf(mistake);
    expect(failure.message).toContain(text);
    expect(failure.kind).toBe(kind);
    const replay = failureOf(mistake, { seed: failure.seed });
    expect([replay.message, replay.commands]).toEqual([failure.message, failure.commands]);
    expect([Date, Date.now, Math.random, performance.now, setTimeout, Promise.prototype.then]).toEqual(globals);
  });
}

test("a simulation with no seeds or no valid commands fails", () => {
  const machine = (): Journal => new Journal();
  expect(() => simulate({ machine, command: () => "", seeds: 1 })).toThrow("The line is empty");
  expect(() => simulate({ machine, command: () => "a", seeds: 0 })).toThrow("seeds must be");
});

test("a restore that keeps old state is detected even if no replica falls behind", () => {
  const merge = (state: State) => ({
    restore: (saved: State) => Object.assign(state, saved, { sum: state.sum + saved.sum }),
  });
  expect(failureOf(merge, { seed: 1, replicas: 1 }).kind).toBe("snapshot");
});

test("a command with the maximum nesting depth fits into a snapshot", () => {
  const machine = (): StateMachine => {
    let state: unknown = null;
    return {
      apply: (command) => void (state = { jobs: [{ command }] }),
      query: () => null,
      snapshot: () => state,
      restore: (saved) => (state = saved),
    };
  };
  const run = (depth: number) =>
    simulate({ machine, seeds: 1, commands: 10, command: () => JSON.parse("[".repeat(depth) + "]".repeat(depth)) });
  expect(run(100).applied).toBeGreaterThan(0);
  expect(() => run(101)).toThrow("more than 100 levels");
});

test("misspelled options and a codec that returns strings are rejected", async () => {
  const machine = (): Journal => new Journal();
  const run = (more: object) => () => simulate({ machine, command: () => "a", seeds: 1, commands: 5, ...more });
  expect(run({ invariants: () => false })).toThrow('Unknown option "invariants"');
  expect(run({ codec: { encode: JSON.stringify, decode: JSON.parse } })).toThrow("must encode to a Uint8Array");
  const options = { id: 1, servers: "", data: "", machine, tsl: {} };
  expect(await startReplica(options).catch(String)).toContain('Unknown option "tsl"');
});

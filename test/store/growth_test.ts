/** The growth estimate for commands equals the actual growth of the store after they are applied. */
import { expect, test } from "bun:test";
import { Store } from "../../src/store/mod.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { runToEnd } from "../../src/lib/async/steps.ts";
import {
  apply,
  bytes,
  compact,
  del,
  delRange,
  encodeCommands,
  put,
  reopened,
  type TestCommand,
  type TestOperation,
} from "./driver.ts";

const txn = (then: readonly TestOperation[], otherwise: readonly TestOperation[] = []): TestCommand => ({
  kind: "txn",
  compare: [],
  then,
  else: otherwise,
});

const growthOf = (store: Store, commands: readonly TestCommand[]): number =>
  runToEnd(store.growthBy(encodeCommands(commands))).bytes;

const id = { born: 0, session: "s", seq: 1 };

const cases: readonly (readonly [string, number, readonly TestCommand[]])[] = [
  ["a new key adds the size of its key and value", 5, [put("new", "12")]],
  ["a longer value adds the size difference", 2, [put("a", "12345")]],
  ["a shorter value gives negative growth", -2, [put("a", "1")]],
  ["repeated puts of a key count only the last value", 2, [put("a", "1"), put("a", "1234567"), put("a", "12345")]],
  ["a delete offsets a put of the same size", 0, [del("a"), put("b", "123")]],
  ["deletes of missing keys count as zero", 0, [del("none"), delRange("x", "y")]],
  ["a range delete includes keys put earlier in the batch", -7, [put("p/3", "1"), delRange("p/", "p0")]],
  ["deleting all keys subtracts the whole data size", -12, [put("c", "1"), delRange("", null)]],
  ["a transaction counts the net growth of its operations", 3, [txn([delRange("p/", "p0"), put("q", "123456789")])]],
  ["a put after a transaction accounts for the transaction's writes", 0, [txn([put("a", "12345")]), put("a", "123")]],
  ["a request with an id counts its nested commands", 3, [{ kind: "once", id, commands: [put("c", "12")] }]],
  ["a settings change counts as zero", 0, [{ kind: "set", settings: { history_revisions: 5 } }]],
];

const filled = (): Store => {
  const store = new Store();
  apply(store, put("a", "123"), put("p/1", "1"), put("p/2", ""), put("p", ""));
  return store;
};

for (const [name, growth, commands] of cases) {
  test(name, () => {
    const store = filled();
    const before = store.memory.data;
    expect(growthOf(store, commands)).toBe(growth);
    expect(store.memory.data).toBe(before);
    apply(store, ...commands);
    expect(store.memory.data - before).toBe(growth);
  });
}

test("the estimate uses a transaction's larger branch and ignores a duplicate request", () => {
  const store = filled();
  const branches = [[put("b", "1")], [put("b", "12345")]] as const;
  expect(growthOf(store, [txn(...branches), put("b", bytes("12345"))])).toBe(6);
  const once: TestCommand = { kind: "once", id, commands: [put("c", "12")] };
  apply(store, once);
  apply(store, del("c"));
  expect(growthOf(store, [once])).toBe(0);
});

function times<Item>(count: number, make: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

function largerBranch(store: Store, command: TestCommand): readonly TestCommand[] {
  if (command.kind !== "txn") return [command];
  const [then, otherwise] = [txn(command.then), txn(command.else)];
  const sizeAfter = (branch: TestCommand): number => {
    const copy = reopened(store);
    apply(copy, branch);
    return copy.memory.data;
  };
  return [sizeAfter(then) >= sizeAfter(otherwise) ? then : otherwise];
}

test("the estimate equals the actual growth for random batches", () => {
  const random = seededRandom(1);
  const key = (): string => `${random.integer(10, 30)}`;
  const operation = () => {
    const choice = random.next();
    if (choice < 0.7) return put(key(), "v".repeat(random.integer(0, 4)));
    return choice < 0.85 ? ({ kind: "delete", key: key() } as const) : delRange(key(), key());
  };
  const store = new Store();
  for (let round = 0; round < 60; round++) {
    apply(store, compact(store.revision));
    const commands = times(20, () => (random.next() < 0.3 ? txn([operation()], [operation()]) : operation()));
    const [before, growth] = [store.memory.data, growthOf(store, commands)];
    for (const command of commands) apply(store, ...largerBranch(store, command));
    expect(store.memory.data - before).toBe(growth);
  }
});

/** The total cost of an estimate, and that of its largest step. */
function costOf(store: Store, commands: readonly TestCommand[]): { readonly total: number; readonly step: number } {
  const costs = [...store.growthBy(encodeCommands(commands))];
  return { total: costs.reduce((sum, cost) => sum + cost), step: costs.reduce((a, b) => Math.max(a, b)) };
}

const batches: Readonly<Record<string, (size: number) => readonly TestCommand[]>> = {
  transactions: (size) => times(size, (at) => txn(times(16, (offset) => put(`${at}/${offset}`, "1")))),
  "puts and range deletes": (size) => times(size, (at) => [put(`k${at}`, "1"), delRange("x", "y")]).flat(),
  "range deletes in branches that do not count": (size) => [
    ...times(10 * size, (at) => put(`k${at}`, "1")),
    ...times(size, () => txn([], [delRange("k", "l")])),
  ],
};

for (const [name, batch] of Object.entries(batches))
  test(`the estimate for ${name} takes linear time in bounded steps`, () => {
    const [small, large] = [costOf(new Store(), batch(200)), costOf(new Store(), batch(800))];
    expect(large.total).toBeLessThan(4.5 * small.total);
    expect(large.step).toBeLessThan(300);
  });

test("the estimate for a small write scans only as much of a deleted range as needed", () => {
  const store = new Store();
  apply(store, ...times(2000, (at) => put(`k${at}`, "value")));
  const commands = [delRange("k", "l"), put("new", "value")];
  expect(growthOf(store, commands)).toBeLessThan(0);
  expect(costOf(store, commands).total).toBeLessThan(encodeCommands(commands).length);
});

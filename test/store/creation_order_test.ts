/** The queries by creation, against a sorted listing of the same range. */
import { expect, test } from "bun:test";
import { ByteReader } from "../../src/lib/byte_reader.ts";
import { ByteWriter, written } from "../../src/lib/byte_writer.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { pick } from "../../src/sim/run/random_draws.ts";
import { Store } from "../../src/store/mod.ts";
import { WorkBudget } from "../../src/store/work.ts";
import {
  keyText,
  orderedKeysMax,
  readCreatedResponse,
  readTurnResponse,
  validateQuery,
  writeCreatedQuery,
  writeTurnQuery,
} from "../../src/wire/mod.ts";
import { apply, applyOne, bytes, compact, del, delRange, lease, put, range, read } from "./driver.ts";

const queue = { start: bytes("q/"), end: bytes("q0") };
const oldest = {
  ...queue,
  revision: null,
  order: "oldest",
  createdMin: 0,
  createdMax: 2 ** 40,
  limit: 1,
  keysOnly: false,
};

const created = (store: Store, query = {}) =>
  readCreatedResponse(read(store, written(writeCreatedQuery, { ...oldest, ...query })));
const turn = (store: Store, key: string, query: object) =>
  readTurnResponse(
    read(store, written(writeTurnQuery, { ...queue, key: bytes(key), lease: null, holders: 1, ...query })),
  ).turn;
const shown = ({ key, state }) =>
  `${keyText(key)}=${keyText(state.value)} ${state.createRevision} ${state.modRevision}`;
const fill = (store: Store, count: number) =>
  apply(store, ...Array.from({ length: count }, (_, at) => put(`q/${(at * 7919) % count}`, "")));

test("the oldest and newest keys equal those of a listing, at any revision and after any change", () => {
  const random = seededRandom(1);
  const store = new Store();
  const key = () => `${pick(random, ["q/", "q/", "q/", "p", "q0"])}${random.integer(0, 60)}`;
  const putOne = () => put(key(), `v${store.revision}`);
  const together = () => [...new Set([key(), key(), key()])].map((name) => put(name, "t"));
  const commands = [
    ...Array(12).fill(putOne),
    ...Array(5).fill(() => del(key())),
    () => ({ kind: "txn", compare: [], then: together(), else: [] }),
    () => ({ kind: "txn", compare: [], then: [delRange("q/11", "q/13"), put("q/7", "t")], else: [] }),
    () => compact(store.revision - random.integer(0, Math.min(20, store.revision - 1))),
  ];
  for (let step = 0; step < 1500; step++) {
    for (let count = pick(random, [1, 1, 1, 5, 30]); count > 0; count--) applyOne(store, pick(random, commands)());
    const revision = pick(random, [null, random.integer(store.compactedRevision, store.revision)]);
    const bound = () => Math.max(0, store.revision - random.integer(0, 150));
    const query = {
      revision,
      order: pick(random, ["oldest", "newest"]),
      createdMin: pick(random, [0, 0, bound()]),
      createdMax: pick(random, [2 ** 40, bound()]),
      limit: pick(random, [1, 2, 20]),
      keysOnly: step % 5 === 0,
    };
    const { items } = range(store, { ...queue, revision, keysOnly: query.keysOnly });
    const sign = query.order === "oldest" ? 1 : -1;
    const matches = items
      .filter(({ state }) => state.createRevision >= query.createdMin && state.createRevision <= query.createdMax)
      .toSorted((a, b) => sign * (a.state.createRevision - b.state.createRevision));
    const found = created(store, query);
    expect([found.count, found.matches, found.items.map(shown)]).toEqual([
      items.length,
      matches.length,
      matches.slice(0, query.limit).map(shown),
    ]);
  }
});

test("a key has its turn while fewer older keys exist than the lock has holders", () => {
  const store = new Store();
  applyOne(store, lease({ kind: "grant", id: 7, ttlMs: 5000 }));
  const [, , { revision: token }] = apply(store, put("q/c", ""), put("q/b", ""), { ...put("q/a", ""), lease: 7 });
  expect([2, 3].map((holders) => turn(store, "q/a", { token, holders }))).toEqual(["waiting", "held"]);
  apply(store, del("q/c"), put("q/c", ""));
  expect([1, 2].map((holders) => turn(store, "q/a", { token, holders, lease: 7 }))).toEqual(["waiting", "held"]);
  expect(turn(store, "q/new", { token: store.revision + 1, holders: 9 })).toBe("waiting");
  applyOne(store, put("q/a", "detached"));
  expect([7, null].map((lease) => turn(store, "q/a", { token, holders: 2, lease }))).toEqual(["lost", "held"]);
  applyOne(store, del("q/a"));
  expect(turn(store, "q/a", { token, holders: 9 })).toBe("lost");
  applyOne(store, put("q/a", ""));
  expect(turn(store, "q/a", { token, holders: 9 })).toBe("lost");
});

test("a handover takes the same work in a long queue as in a short one", () => {
  const workOf = (count: number): number => {
    const store = new Store();
    fill(store, count);
    const budget = new WorkBudget(Infinity);
    created(store);
    for (let turns = 0; turns < 20; turns++) {
      const responses = new ByteWriter();
      store.read(written(writeCreatedQuery, oldest), responses, { clock: null, responsesBytesMax: 1000, budget });
      const [{ key }] = readCreatedResponse(new ByteReader(responses.peek())).items;
      apply(store, del(key), put(key, ""), compact(store.revision - 5));
    }
    return budget.total;
  };
  expect(workOf(5000)).toBe(workOf(50));
});

test("a range beyond the limit, and values beyond a page, are left to a listing", () => {
  const store = new Store();
  apply(store, ...Array.from({ length: 9 }, (_, at) => put(`v/${at}`, new Uint8Array(2 ** 20))));
  const values = { start: bytes("v/"), end: null };
  expect([7, 9].map((limit) => created(store, { ...values, limit })?.items.length)).toEqual([7, undefined]);
  fill(store, orderedKeysMax);
  expect(created(store).count).toBe(orderedKeysMax);
  const { revision: token } = applyOne(store, put("q/last", ""));
  expect([created(store), turn(store, "q/last", { token })]).toEqual([null, null]);
  expect(created(store, { ...values, revision: 10 })).toBeNull();
});

test("a turn is not reported for a key outside the authorized range", () => {
  const problems = ["q.", "q/", "q0"].map(
    (key) => validateQuery({ kind: "turn", ...queue, key: bytes(key), token: 2, lease: null, holders: 1 })?.code,
  );
  expect(problems).toEqual(["INVALID_REQUEST", undefined, "INVALID_REQUEST"]);
});

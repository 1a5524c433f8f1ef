/** Commands that touch many keys give the same state for any slice size. */
import { describe, expect, test } from "bun:test";
import { Store } from "../../src/store/mod.ts";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import {
  type TestCommand,
  apply,
  bytes,
  compact,
  delRange,
  keysOf,
  lease,
  nextEntry,
  payloadOf,
  put,
  range,
  reopened,
} from "./driver.ts";
import { applyInSlices, imageOf, queriesAbout } from "./slices.ts";

const keyCount = 500;

function name(number: number): string {
  return `k${String(number).padStart(5, "0")}`;
}

/** A store of many keys, some of which were deleted, so that what is deleted next lies between others. */
function filled(random: Random, how: (number: number) => object = () => ({})): Store {
  const store = new Store();
  apply(store, lease({ kind: "grant", id: 7, ttlMs: 9000 }));
  for (let number = 0; number < keyCount; number += 50) {
    const puts = Array.from({ length: 50 }, (_, at) => ({ ...put(name(number + at), "v"), ...how(number + at) }));
    apply(store, ...puts);
  }
  for (let number = 0; number < keyCount; number += random.integer(1, 30))
    apply(store, delRange(name(number), name(number + 3)));
  return store;
}

/** Applies `commands` as one entry to equal stores, whole and in slices, and compares what both come to. */
function applyBoth(store: Store, twin: Store, commands: readonly TestCommand[], keysMax: number): number {
  const payload = payloadOf(commands);
  const queries = queriesAbout(new TextEncoder().encode(name(250)), store.revision);
  const { answered } = applyInSlices({ store: twin, before: store }, nextEntry(store, payload), keysMax, queries);
  apply(store, ...commands);
  expect(twin.stateHash()).toBe(store.stateHash());
  expect(twin.recomputeStateHash()).toBe(twin.stateHash());
  expect(imageOf(twin)).toEqual(imageOf(store));
  return answered;
}

describe("commands that touch many keys", () => {
  const cases: readonly (readonly [
    name: string,
    commands: (revision: number) => readonly TestCommand[],
    how?: object,
  ])[] = [
    ["a range delete", () => [delRange(name(20), name(480))]],
    ["deleting and compacting all keys", (revision) => [delRange("", null), compact(revision + 1)]],
    ["a lease revocation", () => [lease({ kind: "revoke", id: 7 })], { lease: 7 }],
    ["deleting keys with individual leases", () => [delRange(name(10), null)], { ttlMs: 5000 }],
    ["deleting keys that share a lease", () => [delRange(name(10), name(350))], { lease: 7 }],
    [
      "a multi-range transaction between other commands",
      () => [
        put("a", "1"),
        {
          kind: "txn",
          compare: [],
          then: [delRange(name(0), name(150)), put("b", "2"), delRange(name(160), name(350)), delRange("x", null)],
          else: [],
        },
        put(name(5), "again"),
        delRange(name(360), name(400)),
      ],
    ],
    [
      "a transaction that compares entire ranges",
      () => [
        {
          kind: "txn",
          compare: [
            { key: bytes(""), end: null, target: "value", relation: "=", operand: bytes("v") },
            { key: bytes(name(3)), end: bytes(name(490)), target: "mod_revision", relation: ">", operand: 1 },
          ],
          then: [put("then", "1")],
          else: [put("else", "1")],
        },
      ],
    ],
    [
      "a request with an id",
      () => [
        { kind: "once", id: { born: 0, session: "s", seq: 1 }, commands: [delRange("", name(350)), put("z", "")] },
      ],
    ],
  ];
  for (const [title, commands, how = {}] of cases) {
    test(`${title} gives the same state when applied in slices`, () => {
      for (const keysMax of [9, 80]) {
        const [store, twin] = [filled(seededRandom(3), () => how), filled(seededRandom(3), () => how)];
        const answered = applyBoth(store, twin, commands(store.revision), keysMax);
        expect(answered).toBeGreaterThan(0);
        applyBoth(store, twin, [compact(store.revision)], keysMax); // all that was deleted goes
        applyBoth(store, twin, [put(name(3), "new"), put(name(1), "new"), delRange(name(2), name(450))], keysMax);
        expect(keysOf(range(reopened(twin)))).toEqual(keysOf(range(store)));
      }
    });
  }
});

test("an open image is unaffected by large commands applied in slices", () => {
  const [store, twin] = [filled(seededRandom(5)), filled(seededRandom(5))];
  const [image, expected] = [twin.image(), imageOf(store)];
  const pieces: Uint8Array[] = [];
  const take = (): boolean => {
    const slice = image.next(500);
    if (slice !== null) pieces.push(slice.slice());
    return slice !== null;
  };
  for (const commands of [[delRange(name(50), null)], [compact(store.revision + 1)], [put(name(60), "new")]]) {
    const entry = nextEntry(twin, payloadOf(commands));
    while (!twin.applySlice(entry, null, 40)) take();
  }
  while (take());
  expect(Buffer.concat(pieces).equals(expected)).toBe(true);
  expect(twin.stateHash()).toBe(twin.recomputeStateHash());
});

test("an image can be restored while an entry is partially applied", () => {
  const store = filled(seededRandom(8));
  const later = reopened(store);
  apply(later, delRange(name(0), name(350)));
  apply(later, put("later", "1"));
  expect(store.applySlice(nextEntry(store, payloadOf([delRange(name(0), name(350))])), null, 10)).toBe(false);
  const sink = store.restore(later.appliedIndex);
  sink.push(imageOf(later));
  sink.finish();
  expect(store.isApplying).toBe(false);
  expect(store.stateHash()).toBe(later.stateHash());
  apply(store, put("next", "2"));
  expect(store.keyCount).toBe(later.keyCount + 1);
});

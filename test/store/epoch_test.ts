/** The store raises its revision and its lease ids to the epoch of each entry's term. */
import { expect, test } from "bun:test";
import { type EntryKind, nextEpoch } from "../../src/raft/mod.ts";
import { Store } from "../../src/store/mod.ts";
import { apply, get, lease, leasesOf, nextEntry, payloadOf, put, reopened, type TestCommand } from "./driver.ts";

const epoch = nextEpoch({ wallTimeMs: Date.UTC(2027, 0, 1), above: 0 });
const grant = lease({ kind: "grant", id: 0, ttlMs: 1000 });

function applyIn(term: number, store: Store, kind: EntryKind, ...commands: TestCommand[]): Store {
  const payload = kind === "commands" ? payloadOf(commands) : new Uint8Array(0);
  store.apply({ ...nextEntry(store, payload, kind), term }, null);
  return store;
}

function usedStore(): Store {
  const store = new Store();
  apply(store, { kind: "time", second: 100 }, put("old", "2"), grant);
  return store;
}

for (const kind of ["noop", "membership", "commands"] as const)
  test(`an entry of kind ${kind} begins the epoch of its term`, () => {
    const store = applyIn(epoch + 7, usedStore(), kind);
    expect([store.revision, store.leaseIndex.count]).toEqual([epoch, epoch]);
  });

test("the first write and the first lease of an epoch follow its number, also after a snapshot", () => {
  const [applied, loaded] = [(store: Store) => store, reopened].map((copy) =>
    applyIn(epoch + 1, copy(applyIn(epoch + 1, usedStore(), "noop")), "commands", put("new", ""), grant),
  );
  expect(loaded.stateHash()).toBe(applied.stateHash());
  expect(["old", "new"].map((key) => get(reopened(loaded), key).state.modRevision)).toEqual([2, epoch + 1]);
  expect(leasesOf(reopened(loaded)).leases.map(({ id }) => id)).toEqual([1, epoch + 1]);
});

test("an election within an epoch skips nothing, and no term lowers the revision", () => {
  const store = applyIn(epoch, usedStore(), "commands", put("k", ""));
  expect(applyIn(epoch + 999, store, "noop").revision).toBe(epoch + 1);
  store.bumpRevision(5000);
  expect(applyIn(epoch + 1000, store, "noop").revision).toBe(epoch + 5001);
});

test("a term that elections can reach begins no epoch", () => {
  expect(applyIn(2 ** 40, usedStore(), "noop").revision).toBe(2);
});

/** The memory of a burst is released once its history is compacted, without any further write. */
import { expect, test } from "bun:test";
import { simulation } from "../../../src/lib/simulation.ts";
import { Store } from "../../../src/store/mod.ts";
import { apply, compact, delRange, get, put } from "../driver.ts";

const value = (at) => `${at}`.padEnd(400, ".");
const keptKeys = 1000;

/** 20 MB of versions, with a few current values in every slab. */
function afterBurst() {
  const store = new Store(1);
  apply(store, put("a", ""), put("b", ""), put("c", ""), delRange("a", null)); // a large revision for the second test
  for (let at = 0; at < keptKeys; at++)
    apply(store, put(`kept/${at}`, value(at)), ...Array.from({ length: 50 }, () => put("busy", value(0))));
  expect(store.memory.values).toBeGreaterThan(20e6);
  return store;
}

function expectReleased(store) {
  expect(store.memory.values).toBeLessThan(3e6);
  for (let at = 0; at < keptKeys; at++)
    expect(Buffer.from(get(store, `kept/${at}`).state.value).toString()).toBe(value(at));
}

test("one compaction releases all sparse slabs", () => {
  const store = afterBurst();
  apply(store, compact(store.revision));
  expectReleased(store);
});

test("the expiry of changes that were retained for a watcher releases all sparse slabs", () => {
  const store = afterBurst();
  simulation.pageSizeMax = 2; // a revision of three changes is large
  try {
    store.retained.heldRevision = 2;
    apply(store, compact(store.revision));
  } finally {
    simulation.pageSizeMax = Infinity;
  }
  expect(store.memory.values).toBeGreaterThan(20e6);
  store.retained.expire(() => true);
  while (store.retained.hasExpired) store.retained.freeExpired(16_384);
  expectReleased(store);
});

/** The state hash distinguishes different states and does not depend on how a state was reached. */
import { describe, expect, test } from "bun:test";
import { Store } from "../../src/store/mod.ts";
import { recordHash } from "../../src/store/state_hash.ts";
import { type TestCommand, apply, compact, del, put } from "./driver.ts";

function hashAfter(...commands: TestCommand[]): string {
  const store = new Store();
  if (commands.length > 0) apply(store, ...commands);
  expect(store.stateHash()).toBe(store.recomputeStateHash());
  return store.stateHash();
}

describe("the state hash", () => {
  test("is 16 hexadecimal digits and is stable across versions", () => {
    expect(hashAfter()).toBe("14006568bf3e4175");
    expect(hashAfter(put("a", "1"), put("b", "2"), put("a", "3"), del("b"))).toBe("d3bf6061c5945ef1");
  });

  test("differs when a key, a value, a revision or a version differs", () => {
    const hashes = [
      hashAfter(),
      hashAfter(put("a", "1")),
      hashAfter(put("b", "1")),
      hashAfter(put("a", "2")),
      hashAfter(put("a", "")),
      hashAfter(put("a", "\0")),
      hashAfter(put("ab", "c")),
      hashAfter(put("a", "bc")),
      hashAfter(put("a", "1"), put("a", "1")),
      hashAfter(put("a", "1"), del("a")),
      hashAfter(put("a", "1"), del("a"), put("a", "1")),
      hashAfter(put("a", "1"), put("a", "1"), put("a", "1")),
      hashAfter(put("x", "1"), put("a", "1"), del("x")),
      hashAfter(put("a", "1"), put("b", "2")),
      hashAfter(put("a", "2"), put("b", "1")),
      hashAfter(put("b", "1"), put("a", "2")),
    ];
    expect(new Set(hashes).size).toBe(hashes.length);
  });

  test("does not depend on compacted history", () => {
    const forgotten = compact(4);
    expect(hashAfter(put("x", "1"), put("a", "v"), del("x"), forgotten)).toBe(
      hashAfter(put("y", "other"), put("a", "v"), del("y"), forgotten),
    );
  });

  test("distinguishes an emptied store from a new store by its revision", () => {
    const a = hashAfter(put("a", "1"), del("a"), compact(3));
    expect(a).toBe(hashAfter(put("b", "2"), del("b"), compact(3)));
    expect(a === hashAfter()).toBe(false);
    expect(a === hashAfter(put("a", "1"), del("a"))).toBe(false); // there the history can be read
  });

  test("covers all 53 bits of each number", () => {
    const state = { value: new Uint8Array(), createRevision: 5, modRevision: 6, version: 7, lease: 8 };
    const hashes = [recordHash(1, state, 0)];
    for (const name of ["createRevision", "modRevision", "version", "lease"] as const) {
      for (const bit of [2 ** 31, 2 ** 32, 2 ** 52])
        hashes.push(recordHash(1, { ...state, [name]: state[name] + bit }, 0));
    }
    expect(new Set(hashes.map((hash) => hash.hashHigh)).size).toBe(hashes.length);
    expect(new Set(hashes.map((hash) => hash.hashLow)).size).toBe(hashes.length);
  });
});

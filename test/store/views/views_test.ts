/** Which versions the views of a changing key space retain, and for how long. The image tests cover their content. */
import { expect, test } from "bun:test";
import { KeySpace } from "../../../src/store/key_space.ts";
import { noRow } from "../../../src/store/memory/rows.ts";
import { WorkBudget } from "../../../src/store/work.ts";

const keyCount = 100;
const value = new Uint8Array(20);

function key(number: number): Uint8Array {
  return new TextEncoder().encode(`k${String(number).padStart(3, "0")}`);
}

function put(keys: KeySpace, number: number): void {
  const state = { value, revision: ++keys.revision, lease: 0 };
  const previous = keys.find(key(number));
  if (previous === noRow) keys.create(key(number), state);
  else keys.overwrite(previous, state);
}

function putAll(keys: KeySpace): void {
  for (let number = 0; number < keyCount; number++) put(keys, number);
}

function compact(keys: KeySpace): void {
  const pace = new WorkBudget();
  pace.begin(Infinity);
  expect(keys.compact(keys.revision, pace).next().done).toBe(true);
}

function newKeySpace(): KeySpace {
  const keys = new KeySpace(1);
  putAll(keys);
  compact(keys);
  return keys;
}

test("an open key view does not retain versions created after it was opened", () => {
  const keys = newKeySpace();
  const view = keys.view();
  for (let round = 0; round < 10; round++) {
    putAll(keys);
    compact(keys);
  }
  expect(keys.versions.rows.usedCount).toBe(2 * keyCount); // those of the view, and the newest
  view.close();
  expect(keys.versions.rows.usedCount).toBe(keyCount);
});

test("a key view releases a version after visiting it", () => {
  const keys = newKeySpace();
  const view = keys.view();
  putAll(keys);
  compact(keys);
  let left = 30;
  expect(view.visit(() => --left > 0)).toBe(false);
  expect(keys.versions.rows.usedCount).toBe(2 * keyCount - 30);
  put(keys, 0); // visited: what it replaces is kept for no view
  put(keys, 99);
  compact(keys);
  expect(keys.versions.rows.usedCount).toBe(2 * keyCount - 30);
  expect(view.visit(() => true)).toBe(true);
  expect(keys.versions.rows.usedCount).toBe(keyCount);
  view.close();
});

test("a version is retained until every view has visited it", () => {
  const keys = newKeySpace();
  const views = [keys.view(), keys.view()] as const;
  putAll(keys);
  compact(keys);
  views[0].visit(() => true);
  expect(keys.versions.rows.usedCount).toBe(2 * keyCount);
  views[1].visit(() => true);
  expect(keys.versions.rows.usedCount).toBe(keyCount);
  for (const view of views) view.close();
});

test("a history view retains changes and their previous versions until it visits them", () => {
  const keys = newKeySpace();
  putAll(keys);
  const view = keys.historyView();
  putAll(keys);
  putAll(keys);
  compact(keys);
  expect(keys.versions.rows.usedCount).toBe(3 * keyCount);
  view.visitNewest((change, replaced) => {
    const { rows } = keys.versions;
    expect([rows.version(change), rows.version(replaced)]).toEqual([2, 1]);
  });
  expect(keys.versions.rows.usedCount).toBe(3 * keyCount - 2);
  while (view.length > 0) view.visitNewest(() => undefined);
  expect(keys.versions.rows.usedCount).toBe(keyCount);
  view.close();
});

test("closing a view early releases all of its versions", () => {
  const keys = newKeySpace();
  putAll(keys);
  const views = [keys.view(), keys.historyView()] as const;
  putAll(keys);
  compact(keys);
  expect(keys.versions.rows.usedCount).toBe(3 * keyCount);
  for (const view of views) view.close();
  expect(keys.versions.rows.usedCount).toBe(keyCount);
});

for (const kind of ["view", "historyView"] as const) {
  test(`a key deleted while a ${kind} is open is freed exactly once, on close`, () => {
    const keys = newKeySpace();
    const view = keys[kind]();
    keys.delete(keys.find(key(7)), ++keys.revision);
    compact(keys);
    expect(keys.table.size).toBe(keyCount);
    view.close();
    expect(keys.table.size).toBe(keyCount - 1);
    keys[kind]().close();
    expect(keys.table.size).toBe(keyCount - 1);
  });
}

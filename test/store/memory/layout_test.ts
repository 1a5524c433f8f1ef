/** The example with which src/store/memory/mod.ts explains the layout. */
import { expect, test } from "bun:test";
import { KeySpace } from "../../../src/store/key_space.ts";
import { noRow } from "../../../src/store/memory/mod.ts";
import { WorkBudget } from "../../../src/store/work.ts";

test("two versions of a key use two rows and two slab slots", () => {
  const keys = new KeySpace(0);
  const text = new TextEncoder();
  const a = text.encode("a");
  keys.create(a, { value: text.encode("hello"), revision: 2, lease: 0 });
  keys.overwrite(keys.find(a), { value: text.encode("hi"), revision: 3, lease: 0 });
  const { table, versions } = keys;
  expect(table.find(a)).toBe(1);
  expect(table.newest(1)).toBe(2);
  expect(table.location(1).bytes.slice(0, 3)).toEqual(Uint8Array.of(0, 1, 0x61));
  const stamp = { key: 1, createRevision: 2, lease: 0, slab: 1 };
  expect(versions.read(1)).toMatchObject({
    ...stamp,
    modRevision: 2,
    version: 1,
    previous: noRow,
    offset: 0,
    length: 5,
  });
  expect(versions.read(2)).toMatchObject({ ...stamp, modRevision: 3, version: 2, previous: 1, offset: 16, length: 2 });
  keys.revision = 3;
  Array.from(keys.compact(3, new WorkBudget()));
  expect(versions.rows.allocate()).toBe(1);
});

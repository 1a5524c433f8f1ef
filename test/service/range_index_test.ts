/** Compares the index of watched ranges with a linear search. */
import { expect, test } from "bun:test";
import { successor } from "../../src/lib/key_order.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { RangeIndex } from "../../src/service/watch/range_index.ts";
import type { KeyRange } from "../../src/wire/mod.ts";

test("the index finds exactly the ranges that contain a key", () => {
  const random = seededRandom(1);
  const key = (): Uint8Array => Uint8Array.from({ length: random.integer(1, 3) }, () => 85 * random.integer(0, 3));
  const index = new RangeIndex<number>();
  const ranges = new Map<number, KeyRange>();
  for (let step = 0; step < 2000; step++) {
    const id = random.integer(0, 150);
    const first = key();
    const range = ranges.get(id) ?? {
      start: first,
      end: id % 10 === 0 ? null : id % 3 === 0 ? successor(first) : key(),
    };
    if (ranges.delete(id)) index.delete(range, id);
    else {
      ranges.set(id, range);
      index.add(range, id);
    }
    const probe = key();
    const found: number[] = [];
    index.match(probe, (item) => found.push(item));
    const expected = [...ranges].filter(
      ([, { start, end }]) => Buffer.compare(start, probe) <= 0 && (end === null || Buffer.compare(probe, end) < 0),
    );
    expect(found.sort()).toEqual(expected.map(([item]) => item).sort());
  }
});

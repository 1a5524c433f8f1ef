/** Which results a follower gives to the writes that it has forwarded (rule C6). */
import { expect, test } from "bun:test";
import { ForwardedWrites, placementsOf } from "../../../src/driver/forwarded_writes.ts";
import { seededRandom } from "../../../src/lib/random.ts";

/** Each result is one byte. */
const format = { resultsEnd: (_: Uint8Array, start: number, count: number) => start + count };
const results = Uint8Array.of(10, 11, 12, 13);
const entry = { index: 7, term: 2 };

/** A write of two commands, which follows a write of the leader's own client in {@link entry}. */
function forwarded({ startedIndex = 6 } = {}) {
  const writes = new ForwardedWrites({ format, random: seededRandom(1) });
  const responses: number[][] = [];
  const ticket = writes.add(2, (own) => responses.push([...own]));
  const parts = [{ count: 1 }, { count: 2, forwarder: { node: 2, ticket } }, { count: 1 }];
  const placement = { term: entry.term, payload: placementsOf(entry.index, parts).get(2).peek() };
  writes.onPlacement(placement, startedIndex);
  return { writes, ticket, responses, placement };
}

test("a write gets its own results once, even if its place arrives twice", () => {
  const { writes, responses, placement } = forwarded();
  for (let copy = 0; copy < 2; copy++) {
    writes.onPlacement(placement, 6);
    writes.onApplied(entry, results);
  }
  expect(responses).toEqual([[11, 12]]);
});

test("a write gets no results of another leader's entry at its index", () => {
  const { writes, responses } = forwarded();
  writes.onApplied({ ...entry, term: 3 }, results);
  expect(responses).toEqual([]);
});

test("a write gets no results after it has ended, or of an entry that began before its place arrived", () => {
  const [ended, late] = [forwarded(), forwarded({ startedIndex: 7 })];
  ended.writes.cancel(ended.ticket);
  for (const { writes, responses } of [ended, late]) {
    expect(writes.expects(entry)).toBe(false);
    writes.onApplied(entry, results);
    expect(responses).toEqual([]);
  }
});

test("the place of an earlier process matches no write of the next", () => {
  const writes = new ForwardedWrites({ format, random: seededRandom(2) });
  writes.add(2, () => undefined);
  writes.onPlacement(forwarded().placement, 6);
  expect(writes.expects(entry)).toBe(false);
});

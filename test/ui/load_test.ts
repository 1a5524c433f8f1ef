/** Rates and latencies of the dashboard, from the counters of nodes. */
import { expect, test } from "bun:test";
import { loadBetween } from "../../src/ui/page/load.ts";
import { leader, sample, status } from "./samples.ts";

/** Cumulative counts: `fast` commits took up to 1 ms, `slow` more between 8 and 16 ms. */
const commits = (fast: number, slow: number): readonly number[] =>
  Array.from({ length: 18 }, (_, at) => (at < 3 ? 0 : at < 7 ? fast : fast + slow));

test("rates are computed from counter deltas over each node's uptime", () => {
  const before = sample([status(1), leader([], { load: { reads: 100, commits: commits(0, 0) } })]);
  const later = { uptime_ms: 12_000, revision: 1036 + 400 };
  const now = sample([status(1, later), leader([], { ...later, load: { reads: 700, commits: commits(98, 2) } })], {
    at: before.at + 2000,
    ownReads: 100,
  });
  const { puts, gets, median, slow } = loadBetween(before, now);
  expect([puts, gets]).toEqual([200, 250]);
  expect(median).toBeGreaterThan(0.5);
  expect(median).toBeLessThan(1);
  expect(slow).toBeGreaterThan(8);
});

test("rates and latencies are null for an interval in which the nodes restarted", () => {
  const before = sample([null, leader([], { load: { reads: 100, commits: commits(5, 0) } })]);
  const now = sample([
    status(1, { uptime_ms: 50 }),
    leader([], { uptime_ms: 40, load: { reads: 1, commits: commits(0, 0) } }),
  ]);
  expect(loadBetween(before, now)).toEqual({ puts: null, gets: null, median: null, slow: null });
});

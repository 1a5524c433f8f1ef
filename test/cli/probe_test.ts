/** How a probe summarizes its puts: counts, latencies and downtime windows. */
import { expect, test } from "bun:test";
import { type ProbedPut, ProbeRecord, putJson, putText, summaryText } from "../../cli/commands/probe/record.ts";

const slowMs = 1000;

/** A record of puts that were sent one second apart, from 1970 on. */
function recordOf(...puts: readonly (readonly [outcome: ProbedPut["outcome"], tookMs: number])[]): ProbeRecord {
  const record = new ProbeRecord(slowMs);
  puts.forEach(([outcome, tookMs], at) => {
    const sentAt = at * 1000;
    const reason = outcome === "ok" ? null : `reason ${at}`;
    record.add({ number: at + 1, sentAt, endedAt: sentAt + tookMs, outcome, revision: 7, reason });
  });
  return record;
}

test("no downtime is reported when no put fails", () => {
  const summary = recordOf(["ok", 2], ["ok", 4]).summary();
  expect(summary).toMatchObject({ puts: 2, ok: 2, max_us: 4000, windows: [] });
  expect(summaryText(summary)).toContain("no downtime");
  expect(summaryText(new ProbeRecord(1000).summary())).toBe("0 puts: 0 ok, 0 not applied, 0 unknown\n");
});

test("a downtime window lasts from the first failed put to the next acknowledgement", () => {
  const { windows, not_applied, unknown } = recordOf(
    ["ok", 2],
    ["unknown", 500],
    ["not_applied", 1],
    ["ok", 5],
    ["ok", 1],
  ).summary();
  expect([not_applied, unknown]).toEqual([1, 1]);
  expect(windows).toEqual([
    {
      from: "1970-01-01T00:00:01.000Z",
      to: "1970-01-01T00:00:03.005Z",
      ms: 2005,
      not_applied: 1,
      unknown: 1,
      reason: "reason 1",
    },
  ]);
});

test("a put slower than the interval counts as downtime, and an unfinished window is reported as open", () => {
  const summary = recordOf(["ok", 1400], ["ok", 1], ["unknown", 900]).summary();
  expect(summary.windows.map(({ ms, to, reason }) => [ms, to === null, reason])).toEqual([
    [1400, false, null],
    [900, true, "reason 2"],
  ]);
  expect(summaryText(summary)).toContain(
    "unavailable for 900 ms from 1970-01-01T00:00:02.000Z to the end (1 failed: reason 2)",
  );
});

test("a put is formatted as text and as JSON", () => {
  const put = { number: 3, sentAt: 1000, endedAt: 1002.5, outcome: "ok", revision: 9, reason: null } as const;
  expect(putText(put)).toBe("00:00:01.000Z  3  ok rev=9  2.5 ms\n");
  expect(putJson(put)).toEqual({
    put: 3,
    at: "1970-01-01T00:00:01.000Z",
    outcome: "ok",
    revision: 9,
    us: 2500,
    reason: null,
  });
});

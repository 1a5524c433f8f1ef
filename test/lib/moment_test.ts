/** Times as people type them. */
import { expect, test } from "bun:test";
import { localTimeText, parseMoment } from "../../src/lib/moment.ts";

const nowMs = Date.parse("2026-03-01T23:30:00Z");

test("a duration may have several units, long unit names and the word ago", () => {
  const cases = {
    now: 0,
    "10m": 600,
    "-10m": 600,
    "10m ago": 600,
    " 2 Minutes ago ": 120,
    "1h30m": 5400,
    "1H30m": 5400,
    "1.5d": 129_600,
  };
  for (const [text, seconds] of Object.entries(cases))
    expect(parseMoment(text, { zone: "utc", nowMs })).toEqual({ kind: "ago", agoMs: 1000 * seconds });
});

test("a timestamp may omit its zone, seconds, time or date", () => {
  const cases = {
    "2026-02-28T14:30:05.25Z": "2026-02-28T14:30:05.250Z",
    "2026-02-28 14:30:05 +0530": "2026-02-28T09:00:05Z",
    "2026-02-28t14:30-08": "2026-02-28T22:30:00Z",
    "2026-02-28 14:30 UTC": "2026-02-28T14:30:00Z",
    "2026-2-8": "2026-02-08T00:00:00Z",
    "9:15": "2026-03-01T09:15:00Z",
    "00:15+01:00": "2026-03-01T23:15:00Z",
  };
  for (const [text, utc] of Object.entries(cases))
    expect(parseMoment(text, { zone: "utc", nowMs })).toEqual({ kind: "time", timeMs: Date.parse(utc) });
});

test("a timestamp without a zone can be local, and a printed local time parses to the same instant", () => {
  const timeMs = new Date(2026, 6, 4, 14, 30).getTime();
  for (const text of ["2026-07-04 14:30", localTimeText(timeMs)])
    expect(parseMoment(text, { zone: "local", nowMs })).toEqual({ kind: "time", timeMs });
});

test("a bare number, an unknown unit and an impossible date are rejected", () => {
  for (const text of [
    "",
    "41",
    "10 months",
    "1M",
    "1d 2 M ago",
    "ago",
    "2026-02-30",
    "2026-13-01",
    "2026-02-01 24:00",
    "12:00+25:00",
    "1/2/2026",
  ])
    expect(parseMoment(text, { zone: "utc", nowMs })).toBe(null);
});

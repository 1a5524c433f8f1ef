/** When a node with a limit of 1,000 bytes collects garbage and frees compiled code. */
import { expect, test } from "bun:test";
import { isCollectionDue, mustDiscardCode } from "../../../src/server/health/resident_memory.ts";

const idle = {
  limitBytes: 1000,
  cachedBytes: 0,
  liveBytes: 0,
  work: { usedBytes: 0, peakBytes: 0 },
  hasAlarm: false,
  alarmBytes: 850,
  excessBytes: 0,
  droppedBytes: 0,
  isCacheShrinking: false,
};
const work = { usedBytes: 0, peakBytes: 200 };
const alarmed = { hasAlarm: true, liveBytes: 900 };

test.each([
  ["an idle node", 750, {}],
  ["a node with much live memory", 810, { liveBytes: 700, cachedBytes: 80 }],
  ["a node that would raise the alarm", 850, { liveBytes: 840 }],
  ["a node with large requests", 850, { work }],
  ["a nearly full node with large requests", 920, { work, liveBytes: 880 }],
  ["a node with the alarm", 930, alarmed],
  ["a node whose cache shrinks", 1000, { isCacheShrinking: true }],
])("%s collects garbage above %d bytes", (_, bytes, state) => {
  const isDueAt = (residentBytes) => isCollectionDue({ ...idle, ...state, residentBytes });
  expect([bytes, bytes + 1].map(isDueAt)).toEqual([false, true]);
});

test.each([
  [0, 30],
  [10, 10],
  [100, 30],
])("a node with an alarm and an excess of %d bytes collects garbage once %d are dropped", (excessBytes, bytes) => {
  const isDueAt = (droppedBytes) =>
    isCollectionDue({ ...idle, ...alarmed, residentBytes: 900, excessBytes, droppedBytes });
  expect([bytes - 1, bytes].map(isDueAt)).toEqual([false, true]);
});

test.each([
  [{ residentBytes: 850 }, false],
  [{ residentBytes: 851 }, true],
  [{ residentBytes: 920, work }, false],
  [{ residentBytes: 921, work }, true],
  [{ residentBytes: 2 ** 30, limitBytes: 2 ** 30 }, false],
])("whether a node with %j frees its compiled code is %p", (state, expected) => {
  expect(mustDiscardCode({ ...idle, ...state })).toBe(expected);
});

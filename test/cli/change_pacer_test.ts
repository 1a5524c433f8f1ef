/** When changes reload a program, in virtual time. */
import { expect, test } from "bun:test";
import { setImmediate } from "node:timers/promises";
import { burstGapMs, ChangePacer, type Pace } from "../../cli/process/change_pacer.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";

/** The times of the reloads for changes at the given times. */
async function reloads(changes: readonly number[], pace: Partial<Pace> = {}): Promise<readonly number[]> {
  const clock = new VirtualClock();
  const pacer = new ChangePacer(clock, { delayMs: 0, gapMs: burstGapMs, ...pace });
  const times: number[] = [];
  const reload = (): Promise<void> =>
    pacer
      .due()
      .then(() => times.push(clock.now()))
      .then(reload);
  void reload();
  for (const at of changes) clock.at(at, () => pacer.onChange());
  const end = 100_000;
  clock.at(end, () => undefined);
  while (clock.now() < end) {
    clock.advanceToNextTimer();
    await setImmediate();
  }
  return times;
}

const every = (stepMs: number, count: number): number[] => Array.from({ length: count }, (_, at) => at * stepMs);

test("single changes wait only for the delay", async () => {
  expect(await reloads([0, 600, 5000])).toEqual([0, 600, 5000]);
  expect(await reloads([0, 600, 5000], { delayMs: 250 })).toEqual([250, 850, 5250]);
});

test("a short burst reloads at its start and after its end", async () => {
  expect(await reloads(every(1, 300))).toEqual([0, 799]);
});

test("a steady stream reloads at growing but bounded intervals, and the next one starts afresh", async () => {
  const later = every(100, 15).map((at) => at + 30_000);
  expect(await reloads([...every(100, 200), ...later])).toEqual([
    0, 1100, 3200, 7300, 12_400, 17_500, 20_400, 30_000, 31_100, 31_900,
  ]);
});

test("a slow series becomes a burst, but a change soon after a fast burst is single", async () => {
  expect(await reloads(every(600, 20))).toEqual([...every(600, 6), 4600, 6800, 11_200, 13_200]);
  expect(await reloads([...every(1, 300), 1000])).toEqual([0, 799, 1000]);
});

test("a long delay is not extended, and without a gap every change is due", async () => {
  expect(await reloads(every(100, 150), { delayMs: 10_000 })).toEqual([10_000, 20_100]);
  expect(await reloads(every(1, 3), { gapMs: 0 })).toEqual([0, 1, 2]);
});

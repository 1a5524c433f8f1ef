/** The limits that follow from a node's memory limit. */
import { expect, test } from "bun:test";
import { defaultOutputLimits, outputLimitsFor } from "../../src/net/http/limits.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { defaultServiceLimits, serviceLimitsFor } from "../../src/service/limits.ts";
import { ReadThrottle } from "../../src/service/routing/read_throttle.ts";
import { systemServicePlatform } from "../../src/service/platform.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";

test("budgets shrink with the memory limit, and never exceed their defaults", () => {
  expect(outputLimitsFor(512e6)).toMatchObject({ totalBytesMax: 64e6, stalledBytesMax: 32e6 });
  expect(serviceLimitsFor(512e6)).toMatchObject({ receivingBytesMax: 64e6, rangeResponseBytesMax: 16e6 });
  expect(outputLimitsFor(Infinity)).toEqual(defaultOutputLimits);
  expect(serviceLimitsFor(Infinity)).toEqual(defaultServiceLimits);
});

test("without free memory, small reads continue and one large read starts each second", () => {
  let now = 0;
  const throttle = new ReadThrottle({ ...systemServicePlatform, clock: { ...systemClock, now: () => now } }, () => 1);
  for (; now < 3000; now += 1000)
    expect([8e6, 8e6, 1e6].map((bytes) => throttle.admits(bytes))).toEqual([true, false, true]);
});

test("large reads in one event loop turn share the free memory", async () => {
  const throttle = new ReadThrottle({ ...systemServicePlatform, clock: { ...systemClock, now: () => 0 } }, () => 50e12);
  expect([1e12, 1e12, 1e12].map((bytes) => throttle.admits(bytes))).toEqual([true, true, false]);
  await new Promise<void>((resolve) => systemClock.defer(resolve));
  expect(throttle.admits(1e12)).toBe(true);
});

test("large reads follow each other quickly while a full cache leaves room for their copies", () => {
  const clock = new VirtualClock();
  const throttle = new ReadThrottle({ ...systemServicePlatform, clock, residentBytes: () => 350e6 }, () => 500e6);
  const admitsAt = (time: number): boolean => {
    clock.advance(time - clock.now());
    clock.runDeferred();
    return throttle.admits(8e6);
  };
  expect([0, 49, 50, 60].map(admitsAt)).toEqual([true, false, true, false]);
});

/** The limits that follow from a node's memory limit. */
import { expect, test } from "bun:test";
import { defaultOutputLimits, outputLimitsFor } from "../../src/net/http/limits.ts";
import { defaultServiceLimits, serviceLimitsFor } from "../../src/service/limits.ts";

test("budgets shrink with the memory limit, and never exceed their defaults", () => {
  expect(outputLimitsFor(128e6)).toMatchObject({ totalBytesMax: 128e6, stalledBytesMax: 32e6 });
  expect(serviceLimitsFor(512e6)).toMatchObject({
    workBytesMax: (512e6 - 2 ** 27) / 4,
    receivingBytesMax: 64e6,
    rangeResponseBytesMax: 16e6,
  });
  expect(outputLimitsFor(Infinity)).toEqual(defaultOutputLimits);
  expect(serviceLimitsFor(Infinity)).toEqual(defaultServiceLimits);
});

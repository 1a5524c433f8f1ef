/** Admission control: the limit on pending writes adapts to the measured wait time. */
import { expect, test } from "bun:test";
import { WriteAdmission } from "../../../src/driver/admission.ts";

const mebibyte = 1024 * 1024;
const limits = { waitingBytesMax: 32 * mebibyte, waitingWritesMax: 1_000_000, waitGoalMs: 150 };
const burden = { bytes: mebibyte / 4, count: 1 };

/** Lets in as many as there is room for, then lets all of them go after `waitedMs`; how many there were. */
function fill(admission: WriteAdmission, now: number, waitedMs: number): number {
  let admitted = 0;
  for (; admission.admits(burden); admitted++) admission.acquire(burden);
  for (let i = 0; i < admitted; i++) admission.releaseApplied(burden, { admittedAt: now, now: now + waitedMs });
  return admitted;
}

test("the admission limit halves once per batch of slow requests, down to 1 MiB", () => {
  const admission = new WriteAdmission(limits);
  expect([0, 1000, 2000, 3000].map((now) => fill(admission, now, 400))).toEqual([16, 8, 4, 4]);
});

test("the admission limit grows up to its maximum while waits are short", () => {
  const admission = new WriteAdmission(limits);
  expect([0, 1000, 2000, 3000, 4000].map((now) => fill(admission, now, 20))).toEqual([16, 32, 64, 128, 128]);
});

test("the admission limit stays constant while waits are near the target", () => {
  const admission = new WriteAdmission(limits);
  expect([0, 1000, 2000].map((now) => fill(admission, now, 100))).toEqual([16, 16, 16]);
});

test("a single request is always admitted, and a failed request releases its capacity", () => {
  const admission = new WriteAdmission({ ...limits, waitingBytesMax: 10, waitingWritesMax: 1 });
  const large = { bytes: 1000, count: 50 };
  expect(admission.admits(large)).toBe(true);
  admission.acquire(large);
  expect(admission.admits({ bytes: 1, count: 1 })).toBe(false);
  admission.release(large);
  expect(admission.admits(large)).toBe(true);
});

import { describe, expect, test } from "bun:test";
import { BatchDelay } from "../../src/replica/batch_delay.ts";
import { storeFormat } from "../../src/node/store_machine.ts";
import { Batcher } from "../../src/replica/batcher.ts";
import { defaultLimits } from "../../src/node/options.ts";

const limits = {
  ...defaultLimits,
  uncommittedProposalsMax: 3,
  batchBytesMin: 100,
  writeDelayMs: 5,
  writeDelayMsMax: 20,
};

/** One request. */
function batcherWith(bytes: number): Batcher {
  const batcher = new Batcher(1000, storeFormat);
  if (bytes > 0) arrive(batcher, bytes);
  return batcher;
}

function arrive(batcher: Batcher, bytes = 10, count = 1): void {
  batcher.add({ commands: new Uint8Array(bytes), count }, { count, done: () => undefined });
}

/** Proposes all that waits. */
function propose(delay: BatchDelay, batcher: Batcher, now: number): void {
  delay.onProposed(batcher.takeAll(), now);
}

describe("few commands", () => {
  test("are proposed at once while no proposal is in flight", () => {
    const delay = new BatchDelay(limits);
    expect(delay.waits(1, { batcher: batcherWith(10), underway: 0 })).toBe(false);
    expect(delay.deadline).toBe(Infinity);
  });

  test("wait from when they came until they have waited long enough", () => {
    const delay = new BatchDelay(limits);
    const batcher = batcherWith(10);
    expect(delay.waits(1, { batcher, underway: 1 })).toBe(true);
    expect(delay.deadline).toBe(6);
    expect(delay.waits(5.9, { batcher, underway: 2 })).toBe(true);
    expect(delay.deadline).toBe(6);
    expect(delay.waits(6, { batcher, underway: 1 })).toBe(false);
    expect(delay.deadline).toBe(Infinity);
    expect(delay.waits(7, { batcher: batcherWith(10), underway: 1 })).toBe(true);
    expect(delay.deadline).toBe(12);
  });

  test("wait for a commit alone while many proposals are in flight, without a timer", () => {
    const delay = new BatchDelay(limits);
    const batcher = batcherWith(10);
    expect(delay.waits(0, { batcher, underway: 2 })).toBe(true);
    expect(delay.waits(1, { batcher, underway: 3 })).toBe(true);
    expect(delay.deadline).toBe(Infinity);
    expect(delay.waits(100, { batcher, underway: 3 })).toBe(true);
    expect(delay.deadline).toBe(Infinity);
    expect(delay.waits(101, { batcher, underway: 2 })).toBe(false);
  });
});

test("a large batch is proposed at once, and an empty one never waits", () => {
  const delay = new BatchDelay(limits);
  for (const bytes of [0, 100]) {
    expect(delay.waits(1, { batcher: batcherWith(bytes), underway: 5 })).toBe(false);
    expect(delay.deadline).toBe(Infinity);
  }
});

describe("after a commit few commands wait", () => {
  /** Two requests are under way, and `waiting` more have come when they are committed, at 10. */
  function afterCommit(waiting: number): { readonly delay: BatchDelay; readonly batcher: Batcher } {
    const delay = new BatchDelay(limits);
    const batcher = batcherWith(10);
    arrive(batcher);
    expect(delay.waits(9, { batcher, underway: 0 })).toBe(false);
    propose(delay, batcher, 9);
    expect(delay.waits(9, { batcher, underway: 1 })).toBe(false);
    for (let i = 0; i < waiting; i++) arrive(batcher);
    expect(delay.waits(10, { batcher, underway: 0 })).toBe(waiting > 0);
    return { delay, batcher };
  }

  for (const waiting of [0, 1, 3]) {
    test(`until the clients that it answered have sent their next, beside ${waiting} that came meanwhile`, () => {
      const { delay, batcher } = afterCommit(waiting);
      arrive(batcher);
      expect(delay.waits(11, { batcher, underway: 0 })).toBe(true);
      expect(delay.deadline).toBe(15);
      arrive(batcher);
      expect(delay.waits(12, { batcher, underway: 0 })).toBe(false);
      expect(delay.deadline).toBe(Infinity);
    });
  }

  test("not for ever, if those clients send nothing", () => {
    const { delay, batcher } = afterCommit(1);
    expect(delay.waits(14.9, { batcher, underway: 0 })).toBe(true);
    expect(delay.waits(15, { batcher, underway: 0 })).toBe(false);
    propose(delay, batcher, 15);
    arrive(batcher);
    expect(delay.waits(30, { batcher, underway: 0 })).toBe(false); // no proposal was seen in flight in between
  });

  test("not at all if one client sends one after the other", () => {
    const delay = new BatchDelay(limits);
    const batcher = batcherWith(0);
    for (const now of [1, 2, 3, 30]) {
      arrive(batcher);
      expect(delay.waits(now, { batcher, underway: 0 })).toBe(false);
      propose(delay, batcher, now);
      expect(delay.waits(now, { batcher, underway: 1 })).toBe(false);
      expect(delay.waits(now + 0.5, { batcher, underway: 0 })).toBe(false);
    }
  });
});

test("requests that hold the commands of many clients wait as long as a commit takes, but not for ever", () => {
  for (const [count, commitMs, waitMs] of [
    [1, 12, 5],
    [40, 1, 5],
    [40, 12, 12],
    [40, 500, 20],
  ] as const) {
    const delay = new BatchDelay(limits);
    const batcher = batcherWith(0);
    let now = 0;
    for (let commit = 0; commit < 100; commit++, now += commitMs) {
      arrive(batcher, 10, count);
      delay.waits(now, { batcher, underway: 0 });
      propose(delay, batcher, now);
      delay.waits(now, { batcher, underway: 1 });
    }
    arrive(batcher, 10, count);
    expect(delay.waits(now, { batcher, underway: 1 })).toBe(true);
    expect(delay.deadline - now).toBeCloseTo(waitMs, 3);
  }
});

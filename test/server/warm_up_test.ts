/** The warm-up in this process. test/long/server/warm_up_test.ts shows that it leaves no trace in a node. */
import { expect, test } from "bun:test";
import { silentLogger } from "../../src/lib/logger.ts";
import { warmUp, type WarmUpOptions } from "../../src/server/warm_up/warm_up.ts";

const rounds = 16;
/** Two rounds of eight send three requests at once. */
const requestsOfEachKind = rounds + 2 * 2;

function run({ plan, ...options }: Partial<WarmUpOptions>): Promise<number> {
  const { signal } = new AbortController();
  const usual = { servesEtcd: true, hasUsers: () => false, logger: silentLogger, signal };
  return warmUp({ ...usual, plan: { rounds, pauseMs: 1, idleShareMax: Infinity, ...plan }, ...options });
}

test.each([
  { servesEtcd: false, hasUsers: false, kinds: 2 },
  { servesEtcd: true, hasUsers: false, kinds: 5 },
  { servesEtcd: true, hasUsers: true, kinds: 5 },
])("the scratch cluster executes every request: %j", async ({ servesEtcd, hasUsers, kinds }) => {
  expect(await run({ servesEtcd, hasUsers: () => hasUsers })).toBe(kinds * requestsOfEachKind);
});

test("the warm-up does not begin while the process is busy, and pauses when it gets busy", async () => {
  const busyFrom = async (firstBusyPause: number): Promise<number> => {
    const stop = new AbortController();
    let [calls, used] = [0, 0];
    const usedMs = (): number => {
      const pauses = Math.floor(calls++ / 2);
      if (pauses > firstBusyPause + 50) stop.abort();
      return pauses < firstBusyPause ? used : (used += 0.2);
    };
    return run({ signal: stop.signal, plan: { rounds: Infinity, sliceMs: 0, idleShareMax: 0.15, usedMs } });
  };
  expect(await busyFrom(0)).toBe(0);
  expect(await busyFrom(600)).toBeLessThan(600 * 1.25); // one batch of requests follows each idle pause
});

test("the warm-up ends when the node stops, and when it takes too long", async () => {
  const stop = new AbortController();
  const hasUsers = (): boolean => (stop.abort(), false);
  expect(await run({ hasUsers, signal: stop.signal })).toBe(0);
  const logged: string[] = [];
  await run({
    logger: { log: (_, event, fields) => logged.push(`${event}: ${fields?.["reason"]}`) },
    plan: { durationMsMax: 0 },
  });
  expect(logged).toEqual(["warm-up ended early: Error: the node is busy"]);
});

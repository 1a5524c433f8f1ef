/** Large requests that wait for the memory budget must not pile up as input. */
import { expect, test } from "bun:test";
import { MemoryBudget } from "../../../src/lib/memory/mod.ts";
import { RequestBody } from "../../../src/net/http/body.ts";
import { Upload } from "../../../src/net/http/upload.ts";
import { VirtualClock } from "../../helpers/virtual_clock.ts";

test("a client stays paused after a large chunk until the handler asks for the next one", async () => {
  let isPaused = false;
  const body = new RequestBody(Infinity, {
    onFirstRead: () => undefined,
    onRead: () => undefined,
    pause: () => (isPaused = true),
    resume: () => (isPaused = false),
  });
  const chunks = body[Symbol.asyncIterator]();
  body.push(new Uint8Array(64_000), false);
  await chunks.next();
  expect(isPaused).toBe(true);
  const second = chunks.next();
  await Promise.resolve();
  expect(isPaused).toBe(false);
  body.push(new Uint8Array(64_000), false);
  body.push(new Uint8Array(1), true);
  expect([(await second).value.length, isPaused]).toEqual([64_001, false]);
});

test("a request that arrived late runs before those that have not begun", async () => {
  const clock = new VirtualClock();
  const budget = new MemoryBudget(1024, { clock });
  const [late, running, next] = [1, 2, 3].map(
    () => new Upload(budget.open({ owner: "ada", connection: {}, kind: "call" })),
  );
  const order: string[] = [];
  const settle = async (): Promise<void> => {
    while (clock.runDeferred());
    await new Promise(setImmediate);
  };
  await late.begin(2000);
  clock.advanceToNextTimer();
  await running.begin(2000);
  void next.begin(2000).then(() => order.push("next"));
  void late.complete(2000).then(() => order.push("late"));
  await settle();
  running.memory.close();
  await settle();
  expect([order, late.memory.bytes]).toEqual([["late"], 2000]);
  late.memory.close();
  await settle();
  expect(order).toEqual(["late", "next"]);
});

/** Large requests that wait for the memory budget must not pile up as input. */
import { expect, test } from "bun:test";
import { MemoryBudget } from "../../../src/lib/memory/mod.ts";
import { RequestBody } from "../../../src/net/http/body.ts";
import { Upload } from "../../../src/net/http/upload.ts";
import { BodyDeadline } from "../../../src/service/body_deadline.ts";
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
    () => new Upload(budget.open({ owner: "ada", connection: {}, kind: "call" }), () => 0),
  );
  const order: string[] = [];
  const settle = async (): Promise<void> => {
    while (clock.runDeferred());
    await new Promise(setImmediate);
  };
  await late.begin(2000);
  clock.advance(1000);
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

test("a slow client loses its turn within a quarter of a second, however large its request is", async () => {
  const heldBytes = async (bytesPerMs: number): Promise<number> => {
    const clock = new VirtualClock();
    const memory = new MemoryBudget(32e6, { clock }).open({ owner: "ada", connection: {}, kind: "call" });
    const start = clock.now();
    await new Upload(memory, () => bytesPerMs * (clock.now() - start)).begin(50e6);
    clock.advance(250);
    return memory.bytes;
  };
  expect([await heldBytes(500), await heldBytes(5000)]).toEqual([0, 50e6]);
});

test.each([
  [4000, 0, "memory at 5000"],
  [1000, 0, "client at 5000"],
  [4000, 53_000, "client at 9000"],
])("a body that waits %i ms for memory, of which %i are free, expires: %s", async (waitMs, memoryWaitMs, expected) => {
  const clock = new VirtualClock();
  const start = clock.now();
  const expiries: string[] = [];
  const deadline = new BodyDeadline(clock, { deadline: start + 5000, memoryWaitMs }, (cause) =>
    expiries.push(`${cause} at ${clock.now() - start}`),
  );
  await deadline.waitForMemory((until) => {
    clock.advance(waitMs);
    return Promise.resolve(until === start + 5000 + memoryWaitMs);
  });
  clock.advance(60_000);
  expect(expiries).toEqual([expected]);
});

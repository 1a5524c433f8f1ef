/** The rules of the memory budget, in a budget of 1,024 bytes. */
import { expect, test } from "bun:test";
import { MemoryBudget, type Reservation, type Work } from "../../src/lib/memory/mod.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";
import { bodyOfParts } from "../../src/service/json_parts.ts";

function setUp(onTurnover?: () => number) {
  const clock = new VirtualClock();
  const budget = new MemoryBudget(1024, { clock, onTurnover });
  const granted: string[] = [];
  const settle = (): string[] => {
    while (clock.runDeferred());
    return granted.splice(0);
  };
  const open = (owner: string, connection: object = {}, kind: Work["kind"] = "call") =>
    budget.open({ owner, connection, kind });
  /** Takes `bytes` at once or after a wait, and records `name` then. */
  const ask = (name: string, reservation: Reservation, bytes: number): Reservation => {
    if (reservation.tryTake(bytes)) granted.push(name);
    else reservation.wait(bytes, (isGranted) => granted.push(isGranted ? name : `no ${name}`));
    return reservation;
  };
  return { clock, budget, settle, open, ask };
}

test("a connection gets half of the budget and a user three quarters, so another user need not wait", () => {
  const { settle, open, ask } = setUp();
  const connection = {};
  for (const name of ["a1", "a2", "a3"]) ask(name, open("ada", connection), 256);
  expect(settle()).toEqual(["a1", "a2"]);
  for (const name of ["a4", "a5"]) ask(name, open("ada"), 256);
  ask("b1", open("bob"), 256);
  expect(settle()).toEqual(["b1"]);
});

test("large work runs one call at a time while the process has no room, and small work still passes", () => {
  let roomBytes = 0;
  const { settle, open, ask } = setUp(() => roomBytes);
  const first = ask("a", open("ada"), 200);
  settle();
  const [second] = ["b", "c", "d"].map((name) => ask(name, open(name), 200));
  ask("small", open("eve"), 20);
  expect(settle()).toEqual(["small"]);
  first.close();
  expect(settle()).toEqual(["b"]);
  roomBytes = 1000;
  second.close();
  expect(settle()).toEqual(["c", "d"]);
});

test("users take turns, and so do the connections of a user", () => {
  const { settle, open, ask } = setUp();
  let running = ask("first", open("eve"), 1000);
  const [busy, other] = [{}, {}];
  const waiting = new Map<string, Reservation>();
  for (const name of ["a1", "a2", "a3"]) waiting.set(name, ask(name, open("ada", busy), 1000));
  waiting.set("a4", ask("a4", open("ada", other), 1000));
  waiting.set("b1", ask("b1", open("bob"), 1000));
  const order = settle();
  while (order.length < 6) {
    running.close();
    order.push(...settle());
    running = waiting.get(order.at(-1));
  }
  expect(order).toEqual(["first", "a1", "b1", "a4", "a2", "a3"]);
});

test("small work passes large work that runs or waits, and medium work does not", () => {
  const { settle, open, ask } = setUp();
  ask("huge", open("ada"), 5000);
  ask("large", open("ada"), 600);
  ask("medium", open("bob"), 100);
  ask("small", open("ada"), 60);
  ask("exempt", open("ada"), 1);
  expect(settle()).toEqual(["huge", "small", "exempt"]);
});

test("work that exceeds the budget is not starved by a stream of smaller work", () => {
  const { settle, open, ask } = setUp();
  const first = ask("first", open("bob"), 300);
  ask("huge", open("ada"), 5000);
  settle();
  ask("second", open("bob"), 300);
  expect(settle()).toEqual([]);
  first.close();
  expect(settle()).toEqual(["huge"]);
});

test("a forwarded request waits only for other forwarded requests", () => {
  const { settle, open, ask } = setUp();
  ask("local", open("ada"), 5000);
  const first = ask("first", open("ada", {}, "forwarded"), 700);
  ask("second", open("bob", {}, "forwarded"), 700);
  expect(settle()).toEqual(["local", "first"]);
  first.close();
  expect(settle()).toEqual(["second"]);
});

test("a series of forwarded requests does not keep a local call from running alone", () => {
  const { settle, open, ask } = setUp();
  const first = ask("first", open("ada", {}, "forwarded"), 700);
  ask("second", open("ada", {}, "forwarded"), 700);
  ask("local", open("bob"), 700);
  ask("later", open("eve"), 700);
  first.close();
  expect(settle().toSorted()).toEqual(["first", "local", "second"]);
});

test("a client that does not read holds up only its own connection, until the output of all is in the way", () => {
  const { budget, settle, open, ask } = setUp();
  const [stalled, second] = [{ address: "ada" }, { address: "ada" }];
  budget.setUnsent(stalled, 400);
  ask("own", open("ada", stalled), 700);
  const other = ask("other", open("ada"), 700);
  expect([settle(), budget.excessOutput.bytes]).toEqual([["other"], 0]);
  other.close();
  budget.setUnsent(second, 200);
  ask("third", open("bob"), 700);
  expect([settle(), budget.excessOutput.bytes]).toEqual([[], 88]);
  budget.setUnsent(second, 0);
  expect([settle(), budget.excessOutput.bytes]).toEqual([["third"], 0]);
});

test("a wait ends at its deadline or with its reservation, and is counted", async () => {
  const { clock, budget, settle, open, ask } = setUp();
  ask("first", open("user ada"), 1000);
  const taken = open("bob").take(1000, 30);
  const closed = ask("third", open("bob"), 1000);
  clock.advance(30);
  closed.close();
  expect([await taken, settle()]).toEqual([false, ["first", "no third"]]);
  expect(budget.counts).toEqual({ waits: 2, abandoned: 2, waitedMs: 60 });
  expect(budget.recentUse()).toEqual({ waits: 2, largest: { owner: "user ada", share: 1 } });
  expect([budget.usedBytes, budget.waitingCount]).toEqual([1000, 0]);
});

test("calls that wait while they hold memory all finish, and only one exceeds the budget", () => {
  for (let seed = 1; seed <= 300; seed++) {
    const { clock, budget, open } = setUp();
    const random = seededRandom(seed);
    const connections = [{}, {}, {}];
    let unfinished = 20;
    const run = (reservation: Reservation, steps: number): void => {
      expect(budget.usedBytes, `seed ${seed}`).toBeLessThanOrEqual(1024 + 128 + 3 * 600);
      const later = (next: () => void) => void clock.at(clock.now() + random.integer(0, 3), next);
      if (steps === 0) {
        unfinished--;
        return reservation.close();
      }
      if (random.next() < 0.2) reservation.handOver();
      const bytes = random.integer(1, random.next() < 0.5 ? 60 : 600);
      if (reservation.tryTake(bytes)) later(() => run(reservation, steps - 1));
      else reservation.wait(bytes, () => later(() => run(reservation, steps - 1)));
    };
    for (let call = 0; call < 20; call++) {
      const at = random.integer(0, 2);
      run(open(`user ${at % 2}`, connections[at], random.next() < 0.3 ? "stream" : "call"), random.integer(1, 3));
    }
    for (let turn = 0; turn < 1000 && unfinished > 0; turn++) {
      while (clock.runDeferred());
      clock.advanceToNextTimer();
    }
    while (clock.runDeferred());
    expect([unfinished, budget.usedBytes, budget.waitingCount], `seed ${seed}`).toEqual([0, 0, 0]);
  }
});

test("many calls that grow in small steps finish one after another, instead of all growing in turn", () => {
  const { clock, budget, open } = setUp();
  let unfinished = 200;
  const grow = (call: Reservation): void => {
    const next = (): void => {
      call.add(-40); // a page takes more than remains of it
      clock.defer(() => grow(call));
    };
    if (call.bytes >= 300) {
      unfinished--;
      call.close();
    } else if (call.tryTake(70)) next();
    else call.wait(70, next);
  };
  for (let count = 0; count < 200; count++) grow(open(`user ${count % 3}`));
  while (clock.runDeferred());
  expect(unfinished).toBe(0);
  expect(budget.peakBytes).toBeLessThanOrEqual(1024 + 340);
});

test("large calls that begin with a small piece stop starting once those that wait hold their share", () => {
  const { budget, settle, open, ask } = setUp();
  ask("running", open("eve"), 1000);
  for (let count = 0; count < 100; count++) {
    const call = open("ada");
    if (call.tryTake(64)) call.wait(500, () => undefined);
  }
  expect(budget.usedBytes).toBe(1000 + 5 * 64);
  ask("another user", open("bob"), 64);
  expect(settle()).toEqual(["running", "another user"]);
});

test("a gauge leaves less to share, but work still runs alone", () => {
  const { budget, settle, open, ask } = setUp();
  const remove = budget.addGauge(() => 900);
  for (const name of ["a", "b"]) ask(name, open(name), 200);
  expect([settle(), budget.usedBytes]).toEqual([["a"], 1100]);
  remove();
  expect([settle(), budget.usedBytes]).toEqual([["b"], 400]);
});

test("a reservation that leaves its scope counts until the end of the turn", () => {
  const { budget, settle, open } = setUp();
  {
    using memory = open("ada");
    memory.add(500);
  }
  expect(budget.usedBytes).toBe(500);
  settle();
  expect(budget.usedBytes).toBe(0);
});

test.each(["ends", "fails", "is cancelled"])("a streamed response that %s returns its memory", async (outcome) => {
  const { budget, settle, open } = setUp();
  async function* parts() {
    yield new Uint8Array(100);
    if (outcome === "fails") throw new Error("no further part");
  }
  const call = open("ada");
  call.add(600);
  const body = (await bodyOfParts(parts(), call, 10)) as ReadableStream;
  call.close();
  settle();
  expect([budget.usedBytes, budget.outputBytes]).toEqual([400, 400]);
  await Promise.allSettled([outcome === "is cancelled" ? body.cancel() : Array.fromAsync(body)]);
  settle();
  expect(budget.usedBytes).toBe(0);
});

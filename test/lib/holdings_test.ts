/** The rules for connections, streams and watches, with 1 MiB to share and reserves of 4 MiB. */
import { expect, test } from "bun:test";
import { Holdings } from "../../src/lib/memory/mod.ts";
import { seededRandom } from "../../src/lib/random.ts";

const kibibyte = 1024;
const limits = { memoryLimitBytes: 256 * 2 ** 20, sharedBytesMax: 2 ** 20, keptBytesMax: 2 ** 21 };

function setUp(onGrowth?: () => void) {
  const holdings = new Holdings(onGrowth);
  holdings.setLimits(limits);
  /** How many items of 128 KiB the owner gets, on `connection` or else on a new connection each. */
  const fill = (purpose, owner: string, connection?: object, bytes = 128 * kibibyte): number => {
    let count = 0;
    while (count < 10_000 && holdings.tryHold(purpose, { owner, connection: connection ?? {} }, bytes) !== null)
      count++;
    return count;
  };
  return { holdings, fill };
}

test("a connection gets an eighth of a reserve, and nothing of it once it holds more", () => {
  const { fill } = setUp();
  expect([fill("watches", "ada", {}), fill("watches", "ada", {})]).toEqual([8, 4]);
});

test("an owner gets half of a reserve, and leaves the reserves of the other purposes", () => {
  const { fill } = setUp();
  expect(["ada", "bob", "eve"].map((owner) => fill("watches", owner))).toEqual([8 + 16, 16, 0]);
  expect(["calls", "sessions", "connections"].map((purpose) => fill(purpose, "ada"))).toEqual([16, 16, 32]);
});

test("a connection from before the shortage is served after new connections of its owner are refused", () => {
  const { holdings, fill } = setUp();
  const earlier = {};
  holdings.open("calls", { owner: "ada", connection: earlier });
  fill("sessions", "ada");
  expect(fill("sessions", "ada", earlier)).toBe(4);
});

test("small items keep only a few connections of the reserve open", () => {
  const { fill } = setUp();
  expect(fill("sessions", "ada", undefined, kibibyte)).toBe(1024 + 21);
});

test("the process is measured again after much growth, and connections must close when the room shrinks", () => {
  const events: string[] = [];
  const { holdings } = setUp(() => events.push("measure"));
  holdings.onExceeded = () => events.push(`close ${holdings.excessBytes / 2 ** 20} MiB`);
  const holding = holdings.open("watches", { owner: "ada", connection: {} });
  for (const mebibytes of [2, 7]) {
    holding.resize(mebibytes * 2 ** 20);
    holdings.setLimits(limits);
  }
  expect(events).toEqual(["measure", "close 5 MiB"]);
});

test("all room returns after any sequence of changes", () => {
  for (let seed = 1; seed <= 50; seed++) {
    const { holdings, fill } = setUp();
    const random = seededRandom(seed);
    const connections = Array.from({ length: 20 }, () => ({}));
    const held = Array.from({ length: 60 }, (_, at) =>
      holdings.open("watches", { owner: `user ${at % 3}`, connection: connections[at % 20] }),
    );
    for (let step = 0; step < 300; step++) held[random.integer(0, 59)].tryResize(random.integer(0, 200 * kibibyte));
    expect(holdings.bytes, `seed ${seed}`).toBeLessThanOrEqual(5 * 2 ** 20);
    for (const holding of held) holding[Symbol.dispose]();
    expect([holdings.bytes, fill("watches", "user 0"), fill("watches", "user 1")], `seed ${seed}`).toEqual([0, 24, 16]);
  }
});

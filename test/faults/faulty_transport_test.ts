/** The fault-injecting transport: delivery, timing, ordering, and the isolation of faults between links. */
import { expect, test } from "bun:test";
import { FaultyTransport } from "../../src/faults/faulty_transport.ts";
import { LinkFaults, type Direction, type Impairment, withImpairment } from "../../src/faults/link_faults.ts";
import { seededRandom } from "../../src/lib/random.ts";
import type { Message } from "../../src/raft/mod.ts";
import { MemoryNetwork } from "../transport/memory_network.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";
import { heartbeat, roundOf } from "../transport/frames.ts";

const clusterId = "0123456789abcdef0123456789abcdef";
const there: Direction = { from: 1, to: 2 };
const back: Direction = { from: 2, to: 1 };

interface World {
  /** What has arrived at node 2 and node 3, by the time of arrival. */
  readonly arrived: { readonly at: number; readonly to: number; readonly round: number }[];
  /** Sends a heartbeat of each round from node 1, all in one call. */
  readonly send: (to: number, ...rounds: readonly number[]) => void;
  readonly pass: (milliseconds: number) => void;
  readonly trouble: (directions: readonly Direction[], change: Partial<Impairment>) => void;
  readonly heal: () => void;
  readonly sender: FaultyTransport;
}

/** Node 1 sends to 2 and 3 over links that are broken at the sender's end, and at node 2's own. */
function open({ isOrdered = true, seed = 1 } = {}): World {
  const clock = new VirtualClock();
  const network = new MemoryNetwork({ random: seededRandom(seed), clusterId, encode: false });
  const faults = new LinkFaults();
  const shared = { faults, timers: clock, random: seededRandom(seed), isOrdered };
  const [sender, second, third] = [1, 2, 3].map(
    (self) => new FaultyTransport(network.attach(self), { ...shared, self }),
  );
  if (sender === undefined || second === undefined || third === undefined) throw new Error("three nodes");
  const arrived: World["arrived"] = [];
  const take = (message: Message): void => {
    arrived.push({ at: clock.now(), to: message.to, round: roundOf(message) });
  };
  second.onMessage = take;
  third.onMessage = take;
  const deliver = (): void => network.deliverAll();
  return {
    arrived,
    sender,
    send: (to, ...rounds) => {
      sender.send(rounds.map((round) => heartbeat({ to, round })));
      deliver();
    },
    pass: (milliseconds) => clock.advance(milliseconds, deliver),
    trouble: (directions, change) => {
      faults.replace(withImpairment(faults.list, directions, change));
      deliver();
    },
    heal: () => {
      faults.replace([]);
      deliver();
    },
  };
}

test("a cut affects only its link and direction until healed, and drops are counted", () => {
  const { arrived, send, trouble, heal, sender } = open();
  trouble([there], { cut: true });
  send(2, 1);
  send(3, 2);
  expect(arrived).toEqual([{ at: 0, to: 3, round: 2 }]);
  expect([sender.connected(2), sender.connected(3), sender.counters.messagesDropped]).toEqual([false, true, 1]);
  trouble([there], { cut: false });
  trouble([back], { cut: true });
  send(2, 3);
  heal();
  send(2, 4);
  expect(arrived.map(({ round }) => round)).toEqual([2, 3, 4]);
});

test("the receiver also enforces a cut, since the sender may not know of it yet", () => {
  const clock = new VirtualClock();
  const network = new MemoryNetwork({ random: seededRandom(1), clusterId, encode: false });
  const faults = new LinkFaults();
  const receiver = new FaultyTransport(network.attach(2), {
    ...{ self: 2, faults, timers: clock, random: seededRandom(1), isOrdered: true },
  });
  const rounds: number[] = [];
  receiver.onMessage = (message) => rounds.push(roundOf(message));
  const sender = network.attach(1);
  for (const [round, cut] of [
    [1, true],
    [2, false],
  ] as const) {
    faults.replace(withImpairment([], [there], { cut }));
    sender.send([heartbeat({ to: 2, round })]);
    network.deliverAll();
  }
  expect(rounds).toEqual([2]);
  expect(receiver.counters.messagesDropped).toBe(1);
});

test("a delay affects only its link, and jitter preserves the order of a stream", () => {
  const { arrived, send, pass, trouble } = open();
  trouble([there], { delayMs: 50, jitterMs: 20 });
  for (let round = 1; round <= 40; round++) {
    send(2, round);
    send(3, round);
    pass(1);
  }
  expect(arrived.filter(({ to }) => to === 3).map(({ at, round }) => at - round)).toEqual(Array(40).fill(-1));
  pass(100);
  const slow = arrived.filter(({ to }) => to === 2);
  expect(slow.map(({ round }) => round)).toEqual(Array.from({ length: 40 }, (_, at) => at + 1));
  const delays = slow.map(({ at, round }) => at - (round - 1));
  expect(Math.min(...delays)).toBeGreaterThanOrEqual(30);
  expect(Math.max(...delays)).toBeLessThanOrEqual(70);
  expect(new Set(delays).size).toBeGreaterThan(5);
});

test("on an unordered transport, jitter reorders messages", () => {
  const { arrived, send, pass, trouble } = open({ isOrdered: false });
  trouble([there], { delayMs: 50, jitterMs: 40 });
  send(2, ...Array.from({ length: 40 }, (_, at) => at + 1));
  pass(100);
  const rounds = arrived.map(({ round }) => round);
  expect(rounds.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 40 }, (_, at) => at + 1));
  expect(rounds).not.toEqual(rounds.toSorted((a, b) => a - b));
});

test("healing a link delivers in-flight messages immediately and in order, and a cut drops them", () => {
  const { arrived, send, pass, trouble, heal } = open();
  trouble([there], { delayMs: 10_000 });
  send(2, 1, 2);
  heal();
  send(2, 3);
  expect(arrived.map(({ at, round }) => [at, round])).toEqual([
    [0, 1],
    [0, 2],
    [0, 3],
  ]);
  trouble([there], { delayMs: 10 });
  send(2, 4);
  trouble([there], { cut: true });
  pass(100);
  expect(arrived.length).toBe(3);
});

test("the loss rate matches the configured rate and is deterministic for a seed", () => {
  const lost = (seed: number): readonly number[] => {
    const { arrived, send, trouble } = open({ seed });
    trouble([there], { drop: 0.2 });
    send(2, ...Array.from({ length: 1000 }, (_, at) => at));
    return arrived.map(({ round }) => round);
  };
  expect(Math.abs(lost(1).length - 800)).toBeLessThan(50);
  expect(lost(1)).toEqual(lost(1));
  expect(lost(1)).not.toEqual(lost(2));
});

/** Requests between service ports over faulty links: outcomes and their timing, with no duplicate request or response. */
import { expect, test } from "bun:test";
import type { RpcOutcome } from "../../src/client/rpc/connection.ts";
import { FaultyRequests } from "../../src/faults/faulty_requests.ts";
import { LinkFaults, type Direction, type Impairment, withImpairment } from "../../src/faults/link_faults.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";

const request = {
  kind: "write",
  consistency: "linearizable",
  count: 1,
  body: Uint8Array.of(1),
  group: 0,
  hops: 1,
} as const;
const done: RpcOutcome = {
  kind: "done",
  response: { requestId: 1, status: "ok", appliedIndex: 1, body: Uint8Array.of(2) },
};
const both: readonly Direction[] = [
  { from: 1, to: 2 },
  { from: 2, to: 1 },
];

/** A request of node 1 to node 2, which answers at once unless told to; what came of it, and when. */
class Asking {
  readonly clock = new VirtualClock();
  readonly faults = new LinkFaults();
  readonly requests = new FaultyRequests({ self: 1, faults: this.faults, timers: this.clock, random: seededRandom(3) });
  readonly outcomes: string[] = [];
  /** What the other node was given, with the time that it has. */
  readonly sent: number[] = [];
  private answer: () => void = () => undefined;

  trouble(directions: readonly Direction[], change: Partial<Impairment>): void {
    this.faults.replace(withImpairment(this.faults.list, directions, change));
  }

  ask(timeoutMs: number, { answersAtOnce = true } = {}): void {
    const send = (given: { readonly timeoutMs: number }, answered: (outcome: RpcOutcome) => void): void => {
      this.sent.push(given.timeoutMs);
      this.answer = () => answered(done);
      if (answersAtOnce) this.answer();
    };
    this.requests.forward(2, { ...request, timeoutMs }, send, (outcome) => {
      this.outcomes.push(`${outcome.kind} at ${this.clock.now()}`);
    });
  }

  answers(): void {
    this.answer();
  }

  pass(milliseconds: number): void {
    this.clock.advance(milliseconds, () => undefined);
  }
}

test("without a fault, a request passes through unchanged", () => {
  const asking = new Asking();
  asking.ask(1000);
  expect([asking.outcomes, asking.sent]).toEqual([["done at 0"], [1000]]);
  asking.pass(5000);
  expect(asking.outcomes.length).toBe(1);
});

test("a cut in either direction prevents the request from being sent", () => {
  for (const direction of both) {
    const asking = new Asking();
    asking.trouble([direction], { cut: true });
    asking.ask(1000);
    expect([asking.outcomes, asking.sent]).toEqual([["notSent at 0"], []]);
  }
});

test("a cut before the response leaves the outcome unknown", () => {
  const asking = new Asking();
  asking.ask(1000, { answersAtOnce: false });
  asking.pass(10);
  asking.trouble(both, { cut: true });
  asking.answers();
  expect(asking.outcomes).toEqual(["lost at 10"]);
});

test("a delay applies in both directions and shortens the remote node's timeout", () => {
  const asking = new Asking();
  asking.trouble(both, { delayMs: 50 });
  asking.ask(1000);
  asking.pass(1000);
  expect([asking.outcomes, asking.sent]).toEqual([["done at 100"], [950]]);
});

test("a request delayed past its deadline times out as unsent before arrival, and as unknown after", () => {
  const asking = new Asking();
  asking.trouble(both, { delayMs: 80 });
  asking.ask(50);
  asking.ask(100);
  asking.pass(1000);
  expect([asking.outcomes, asking.sent]).toEqual([["notSent at 50", "lost at 100"], [20]]);
});

test("dropped packets are retransmitted after a delay", () => {
  const asking = new Asking();
  asking.trouble(both, { drop: 0.5 });
  for (let count = 0; count < 20; count++) asking.ask(60_000);
  asking.pass(60_000);
  expect(asking.outcomes.every((outcome) => outcome.startsWith("done"))).toBe(true);
  expect(asking.outcomes.length).toBe(20);
  expect(asking.outcomes.at(-1)).not.toBe("done at 0");
});

test("a fetch over a cut link is refused or loses its response, as on a real network", async () => {
  const asking = new Asking();
  expect(await asking.requests.ask(2, () => Promise.resolve("yes"))).toBe("yes");
  asking.trouble(both, { cut: true });
  const asked = asking.requests.ask(2, () => Promise.resolve("yes"));
  expect(await asked.catch((error: unknown) => error)).toMatchObject({ code: "ECONNREFUSED" });
  asking.faults.replace([]);
  const open = asking.requests.ask(2, () => {
    asking.trouble(both, { cut: true });
    return Promise.resolve("yes");
  });
  expect(await open.catch((error: unknown) => error)).toMatchObject({ code: "ECONNRESET" });
});

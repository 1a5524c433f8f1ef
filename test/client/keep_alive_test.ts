/** Lease keep-alive on a virtual clock: when renewals are sent, and when the lease counts as lost. */
import { expect, test } from "bun:test";
import { KeepAlive } from "../../src/client/leases/keep_alive.ts";
import { LeaseValidity } from "../../src/client/leases/validity.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";

/** A lease of 12 seconds on a clock that begins at 0, and what became of it. */
class World {
  readonly clock = new VirtualClock();
  readonly log: string[] = [];
  readonly keepAlive: KeepAlive;
  private readonly answers: PromiseWithResolvers<undefined>[] = [];

  constructor() {
    this.keepAlive = new KeepAlive({
      validity: new LeaseValidity({ ttlMs: 12_000, sentAt: 0 }),
      timers: this.clock,
      renew: (timeoutMs) => {
        this.log.push(`${this.clock.now()} renew within ${timeoutMs}`);
        const answer = Promise.withResolvers<undefined>();
        this.answers.push(answer);
        return answer.promise;
      },
      onRenewed: () => {
        this.log.push(`${this.clock.now()} renewed`);
      },
      onLost: ({ problem }) => {
        this.log.push(`${this.clock.now()} lost: ${problem}`);
      },
    });
  }

  pass(milliseconds: number): void {
    this.clock.advance(milliseconds, () => undefined);
  }

  /** Answers the oldest renewal that is not answered, and lets the news arrive. */
  async answer(error: Error | null = null): Promise<void> {
    const oldest = this.answers.shift();
    if (error === null) oldest?.resolve(undefined);
    else oldest?.reject(error);
    await new Promise((resolve) => setImmediate(resolve));
  }

  take(): readonly string[] {
    return this.log.splice(0);
  }
}

test("a renewal is sent after a third of the TTL, measured from when the last one was sent", async () => {
  const world = new World();
  world.pass(4000);
  expect(world.take()).toEqual(["4000 renew within 4400"]);
  world.pass(1000);
  await world.answer();
  expect(world.take()).toEqual(["5000 renewed"]);
  world.pass(2999);
  expect(world.take()).toEqual([]);
  world.pass(1);
  expect(world.take()).toEqual(["8000 renew within 4400"]);
});

test("without a response the lease is lost at 70% of the TTL, and a later response is ignored", async () => {
  const world = new World();
  world.pass(8399);
  expect(world.take()).toEqual(["4000 renew within 4400"]);
  world.pass(1);
  expect(world.take()).toEqual(["8400 lost: no renewal of its lease was confirmed for 8400 ms"]);
  await world.answer();
  world.pass(100_000);
  expect(world.take()).toEqual([]);
});

test("the lease is lost immediately when its space is removed", async () => {
  const world = new World();
  world.pass(4000);
  await world.answer(new ProaError("NO_SPACE", "Cannot find the space a"));
  expect(world.take()).toEqual(["4000 renew within 4400", "4000 lost: its space was removed"]);
});

test("a rejected renewal is retried until the lease is lost; an expired lease is lost immediately", async () => {
  const world = new World();
  world.pass(4000);
  await world.answer(new ProaError("NO_LEADER", "Cannot renew: nobody leads"));
  world.pass(600);
  expect(world.take()).toEqual(["4000 renew within 4400", "4600 renew within 3800"]);
  await world.answer(new ProaError("LEASE_NOT_FOUND", "Cannot renew: there is no such lease"));
  expect(world.take()).toEqual(["4600 lost: its lease has ended"]);
  world.pass(100_000);
  expect(world.take()).toEqual([]);
});

test("a response that is processed too late does not revive the lease", async () => {
  const world = new World();
  world.pass(4000);
  world.take();
  const late = world.clock.now.bind(world.clock);
  world.clock.now = () => late() + 20_000; // as after the process was stopped, before any timer has fired
  await world.answer();
  expect(world.take()).toEqual(["24000 lost: no renewal of its lease was confirmed for 20000 ms"]);
});

test("a stopped keep-alive emits no further events", async () => {
  const world = new World();
  world.pass(4000);
  world.take();
  world.keepAlive.stop();
  await world.answer();
  world.pass(100_000);
  expect(world.take()).toEqual([]);
});

/** Clients that add to one counter. The library merges increments that wait for each other into one write. */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { valueBytes } from "../../workload/versions.ts";
import { textOf } from "../calls/library_calls.ts";
import { type Session } from "./session.ts";

const key = "counter";

export class Counter {
  /** The increments that may have been applied. */
  private sent = 0;
  private readonly sums = new Set<number>();

  async run(session: Session, isOver: () => boolean): Promise<void> {
    for (const { random } = session; !isOver(); await session.sleep(waitMs(random, 400)))
      await Promise.all(Array.from({ length: random.integer(1, 3) }, () => this.add(session)));
  }

  private async add(session: Session): Promise<void> {
    await session.sleep(session.random.integer(0, 10));
    const before = valueIn(session);
    this.sent++;
    const sum = await session.library.incr(key).catch(asProaError);
    const after = valueIn(session);
    if (!(sum instanceof ProaError)) {
      const isTrue = sum > before && sum <= after && !this.sums.has(sum);
      check(isTrue, "U1", () => `${session.name} got the sum ${sum}, as the counter went from ${before} to ${after}`);
      this.sums.add(sum);
    } else if (sum.applied === "no") this.sent--;
    check(after <= this.sent, "U2", () => `the counter is at ${after} after ${this.sent} increments`);
  }
}

function valueIn({ cluster, space }: Session): number {
  const version = cluster.ledger.of(space).reference.store.keys.get(key);
  return version === undefined ? 0 : Number(textOf(valueBytes(version)));
}

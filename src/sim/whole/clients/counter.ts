/** Clients that add to one counter. The library merges increments that wait for each other into one write. */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { pick, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { valueBytes } from "../../workload/versions.ts";
import { textOf } from "../calls/library_calls.ts";
import { newRequestId, outcomeOfBoth } from "../calls/request_ids.ts";
import { type Session } from "./session.ts";

const key = "counter";

export class Counter {
  /** The total of the increments that may have been applied. */
  private sent = 0;
  private readonly sums = new Set<number>();

  async run(session: Session, isOver: () => boolean): Promise<void> {
    for (const { random } = session; !isOver(); await session.sleep(waitMs(random, 400)))
      await Promise.all(Array.from({ length: random.integer(1, 3) }, () => this.add(session)));
  }

  async read(session: Session): Promise<void> {
    const before = valueIn(session);
    const value = (await session.library.get(key))?.json() ?? 0;
    const isTrue = typeof value === "number" && value >= before && value <= valueIn(session);
    check(isTrue, "U1", () => `${session.name} read ${JSON.stringify(value)} from a counter that was at ${before}`);
  }

  async add(session: Session): Promise<void> {
    await session.sleep(session.random.integer(0, 10));
    const before = valueIn(session);
    const by = session.random.integer(1, 3);
    const { library } = session;
    const increment = pick(session.random, [
      () => library.incr(key, by),
      () => library.incr(key, BigInt(by), { timeoutMs: 2000 }).then(Number),
      () => library.prefix(key.slice(0, 3)).incr(key.slice(3), by),
      () => library.json().incr(key, by),
      () => addTwice(session, (requestId) => library.incr(key, by, { requestId })),
      () => addTwice(session, (requestId) => library.json().incr(key, by, { requestId })),
    ]);
    this.sent += by;
    const outcome = await increment().catch(asProaError);
    const sum = outcome instanceof ProaError ? await repeated(session, by, outcome) : outcome;
    const after = valueIn(session);
    if (!(sum instanceof ProaError)) {
      const steps = Array.from({ length: by }, (_, at) => sum - at);
      const isTrue = sum >= before + by && sum <= after && !steps.some((step) => this.sums.has(step));
      check(isTrue, "U1", () => `${session.name} got the sum ${sum}, as the counter went from ${before} to ${after}`);
      for (const step of steps) this.sums.add(step);
    } else if (sum.applied === "no") this.sent -= by;
    check(after <= this.sent, "U2", () => `the counter is at ${after} after increments of ${this.sent}`);
  }
}

async function addTwice(session: Session, add: (requestId: string) => Promise<number>): Promise<number> {
  const requestId = newRequestId(session);
  const first = await add(requestId).catch(asProaError);
  const second = await add(requestId).catch(asProaError);
  return outcomeOfBoth(requestId, { first, second }) as number;
}

/** Repeats an increment under the request id of its error. Unless a repeat succeeds, the outcome stays unknown. */
async function repeated({ library }: Session, by: number, error: ProaError): Promise<number | ProaError> {
  const { requestId } = error;
  if (requestId === undefined) return error;
  return library.incr(key, by, { requestId }).catch((cause: unknown) => {
    const { code } = asProaError(cause);
    check(code !== "REQUEST_REUSED", "U2", () => `the repeat of the increment ${requestId} counts as another request`);
    return error;
  });
}

function valueIn({ cluster, space }: Session): number {
  const version = cluster.ledger.of(space).reference.store.keys.get(key);
  return version === undefined ? 0 : Number(textOf(valueBytes(version)));
}

/** Hosts with wrong and stepped clocks that run two jobs under one lock, each once per period (U6). */
import { ProaError } from "../../../lib/errors.ts";
import { happens, pick, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { wallEpochMs } from "../world/platform.ts";
import type { Session } from "./session.ts";

/** Makes one call. `spent` has the periods whose job has started and may not run again. */
export async function runPeriodicJob(session: Session, spent: Set<string>): Promise<void> {
  const { cluster, random, name } = session;
  const now = (): number => wallEpochMs + cluster.timeline.now;
  const [calledAt, aheadMs] = [now(), pick(random, [0, 300, 300, 4e6, 1e11]) * (2 * random.next() - 1)];
  session.machine.platform.wallTime = () => Math.floor(now() + aheadMs);
  const periodMs = pick(random, [1000, 1000, 1000, 3000]);
  const job = async ({ lost }: { readonly lost: AbortSignal }, period: Date): Promise<void> => {
    const start = period.getTime();
    const label = `${period.toISOString()} of ${periodMs} ms`;
    check(!spent.has(label), "U6", () => `${name} ran the period ${label} again`);
    const isCurrent = start <= now() + 20 && (start > calledAt - periodMs - 100 || !cluster.isCalm(session.space));
    check(isCurrent || cluster.plan.faults.has("wall-clocks"), "U6", () => `${name} ran ${start} at ${now()}`);
    spent.add(label);
    await session.sleep(waitMs(random, pick(random, [20, 20, 500])));
    if (happens(random, 0.7)) return;
    if (!lost.aborted) spent.delete(label);
    throw new ProaError("CHECK_FAILED", "the job failed");
  };
  await session.library.oncePer("p", periodMs, job, { ttlMs: 1000, timeoutMs: 4000, wait: happens(random, 0.8) });
}

/** Hosts with wrong and stepped clocks that run several jobs under one lock, each once per period (U6). */
import type { Lock } from "../../../client/leases/lock.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { show } from "../../checks/matches.ts";
import { waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Draws } from "../calls/draws.ts";
import { wallEpochMs } from "../world/platform.ts";
import { lockQueueIn } from "./lock_holders.ts";

/** One call of `oncePer`. */
interface Attempt {
  readonly periodMs: number;
  readonly ended: Promise<unknown>;
  /** The start of the period that it has claimed. Infinity if it failed before its job, and so may have claimed any. */
  claim: number;
  /** Set once its claim is certainly undone. */
  isUndone: boolean;
}

export class PeriodicJobs {
  /** The periods whose job has started and may not run again. */
  private readonly spent = new Set<string>();
  private readonly attempts: Attempt[] = [];

  constructor(
    private readonly lockName: string,
    private readonly ttlMs: number,
  ) {}

  /** `jobMs` is the mean duration of the job. */
  async call(
    draw: Draws,
    { periodMs, jobMs, wait }: { readonly periodMs: number; readonly jobMs: number; readonly wait: boolean },
  ): Promise<void> {
    const { lockName, ttlMs, spent, attempts } = this;
    const { session, random } = draw;
    const { cluster, name, reference } = session;
    const aheadMs = draw.of([0, 300, 300, 4e6, 1e11]) * (2 * random.next() - 1);
    session.machine.platform.wallTime = () => Math.floor(wallEpochMs + cluster.timeline.now + aheadMs);
    const first = reference.position;
    const holders = () => reference.states.slice(first).flatMap((store) => lockQueueIn(store, lockName)[0]?.key ?? []);
    const undone = attempts.filter(({ isUndone }) => isUndone);
    const { promise: ended, resolve: end } = Promise.withResolvers<undefined>();
    const attempt = { periodMs, ended, claim: -Infinity, isUndone: false };
    attempts.push(attempt);
    const job = async ({ key, lost }: Lock, period: Date): Promise<string> => {
      const label = `${period.toISOString()} of ${periodMs} ms`;
      check(!spent.has(label), "U6", () => `${name} ran the period ${label} again`);
      check(holders().includes(key), "U6", () => `${name} ran the period ${label} without the lock`);
      checkPeriod(draw, period, periodMs);
      spent.add(label);
      attempt.claim = period.getTime();
      await session.sleep(waitMs(random, jobMs));
      if (draw.chance(0.75)) return name;
      if (!lost.aborted) spent.delete(label);
      throw new ProaError("CHECK_FAILED", "the job failed");
    };
    const result = await session.library
      .oncePer(lockName, periodMs, job, { ttlMs, timeoutMs: 4000, wait })
      .catch(asProaError);
    end(undefined);
    const text = (): string => `the job of ${periodMs} ms of ${name} returned ${show(result)}`;
    const hasRun = attempt.claim > -Infinity;
    if (result instanceof ProaError) {
      check(!hasRun || result.code === "CHECK_FAILED", "U6", text);
      if (!hasRun) attempt.claim = Infinity;
      attempt.isUndone = hasRun && cluster.isCalm(session.space);
      throw result;
    }
    const start = result.period.getTime();
    check(result.ran === hasRun, "U6", text);
    if (result.ran) return check(result.value === name && start === attempt.claim, "U6", text);
    if (result.reason === "held") return check(!wait && holders().length > 0, "U6", text);
    const rivals = attempts.filter((other) => other.periodMs === periodMs && !undone.includes(other));
    const checkClaimed = (): void =>
      check(
        rivals.some(({ claim }) => claim >= start),
        "U6",
        () => `${text()}, but no call has claimed that period`,
      );
    cluster.spawn(Promise.all(rivals.map((other) => other.ended)).then(checkClaimed));
  }
}

function checkPeriod({ session, startedAt }: Draws, period: Date, periodMs: number): void {
  const { cluster, space, name } = session;
  const { now } = cluster.timeline;
  const start = period.getTime() - wallEpochMs;
  const isCurrent = start <= now + 20 && (start > startedAt - periodMs - 100 || !cluster.isCalm(space));
  const isValid = period.getTime() % periodMs === 0 && (isCurrent || cluster.plan.faults.has("wall-clocks"));
  check(isValid, "U6", () => `${name} ran the period that begins at ${start} ms, at ${now} ms`);
}

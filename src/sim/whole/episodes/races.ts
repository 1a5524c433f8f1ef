/** Contenders that start together, of which one may freeze between any two of its requests (U6). */
import { asProaError } from "../../../lib/errors.ts";
import { Draws } from "../calls/draws.ts";
import { Follower } from "../clients/follower.ts";
import { holdLock, keepLease, keepRegistered, leaderView } from "../clients/lock_holders.ts";
import { PeriodicJobs } from "../clients/periodic_job.ts";
import type { Session } from "../clients/session.ts";
import type { Stage } from "./stage.ts";

interface Race {
  /** The calls that each of the two clients makes. */
  readonly calls: number;
  /** The longest freeze. The oracles must not take it for a fault. */
  readonly freezeMsMax: number;
  readonly contend: (draw: Draws) => Promise<void>;
}

type Rivals = readonly [Session, Session];

export async function raceForLock(stage: Stage): Promise<void> {
  const rivals = await Promise.all([stage.connect(), stage.connect()]);
  const draw = new Draws(rivals[0]);
  const name = "raced";
  const contest = {
    name,
    holders: draw.of([1, 1, 1, 1, 2, 3]),
    tryShare: draw.of([0.2, 0.8, 1, 1]),
    holdMs: draw.roundTripsMs(2),
  };
  const observer = new Follower(draw.session, leaderView(draw.session, name));
  if (draw.chance(0.3)) stage.cluster.spawn(observer.run());
  await race(rivals, { calls: 2, freezeMsMax: 100, contend: (next) => holdLock(next, contest) });
  observer.stop();
}

export async function raceForPeriod(stage: Stage): Promise<void> {
  const rivals = await Promise.all([stage.connect(), stage.connect()]);
  const jobs = new PeriodicJobs("periodic", 5000);
  const draw = new Draws(rivals[0]);
  for (const periodMs of [draw.of([1000, 60_000, 60_000]), draw.of([60_000, 3_600_000, 3_600_000])]) {
    const contend = (next: Draws) => jobs.call(next, { periodMs, jobMs: next.roundTripsMs(1), wait: next.chance(0.3) });
    if (stage.hasTime) await race(rivals, { calls: 1, freezeMsMax: 1000, contend });
  }
}

export async function raceWithLeases(stage: Stage): Promise<void> {
  const session = await stage.connect();
  const draw = new Draws(session);
  const keepers = [keepLease, keepLease, keepLease, keepRegistered, keepRegistered];
  await Promise.all(keepers.map((keep) => keep(draw, draw.roundTripsMs(2)).catch(asProaError)));
}

async function race([steady, frozen]: Rivals, { calls, freezeMsMax, contend }: Race): Promise<void> {
  const { cluster } = steady;
  const draw = new Draws(frozen);
  const start = (session: Session): Promise<unknown> =>
    Promise.all(Array.from({ length: calls }, () => contend(new Draws(session)).catch(asProaError)));
  const leading = start(steady);
  const freeze = async (): Promise<void> => {
    await cluster.sleep(draw.roundTripsMs(draw.of([2, 2, 8])));
    const resume = frozen.machine.pause();
    await Promise.race([leading, cluster.sleep(freezeMsMax)]);
    resume();
  };
  await Promise.all([leading, start(frozen), ...(draw.chance(0.8) ? [freeze()] : [])]);
}

/** Contenders that start together, of which one may freeze between any two of its requests (U6). */
import { asProaError } from "../../../lib/errors.ts";
import { check } from "../../run/violation.ts";
import { drawApply, drawInterference } from "../calls/apply_calls.ts";
import { drawUndo } from "../calls/undo_calls.ts";
import { callOf } from "../calls/library_calls.ts";
import { makeCall } from "../clients/caller.ts";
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
  readonly freezeShare: number;
  readonly contend: (draw: Draws) => Promise<unknown>;
}

type Rivals = readonly [Session, Session];

export async function raceForLock(stage: Stage): Promise<void> {
  const rivals = await Promise.all([stage.connect(), stage.connect()]);
  const draw = new Draws(rivals[0]);
  const name = "raced";
  const holders = draw.of([1, 1, 1, 1, 2, 3]);
  const isDisputed = draw.chance(0.3);
  const observer = new Follower(draw.session, leaderView(draw.session, name));
  if (draw.chance(0.3)) stage.cluster.spawn(observer.run());
  for (const tryShare of [0.9, 0.1]) {
    const contest = { name, holders, tryShare, holdMs: draw.roundTripsMs(2) };
    await race(rivals, {
      calls: holders > 1 || tryShare > 0.5 ? 2 : 1,
      freezeMsMax: 100,
      freezeShare: 0.3,
      contend: (next) => holdLock(next, isDisputed ? { ...contest, holders: next.of([1, 2, 2, 3]) } : contest),
    });
  }
  observer.stop();
}

export async function raceForPeriod(stage: Stage): Promise<void> {
  const rivals = await Promise.all([stage.connect(), stage.connect()]);
  const jobs = new PeriodicJobs("periodic", 5000);
  const draw = new Draws(rivals[0]);
  const first = draw.of([1000, 60_000, 60_000]);
  for (const periodMs of [first, draw.of([60_000, 3_600_000, 3_600_000]), ...(draw.chance(0.5) ? [first] : [])]) {
    const contend = (next: Draws) => jobs.call(next, { periodMs, jobMs: next.roundTripsMs(1), wait: next.chance(0.2) });
    await race(rivals, { calls: 1, freezeMsMax: 1000, freezeShare: 0.9, contend });
  }
}

/** Both clients apply to one prefix and undo their applies, while its keys are deleted, or put with or without a lease. */
export async function raceToApply(stage: Stage): Promise<void> {
  const rivals = await Promise.all([stage.connect(), stage.connect()]);
  const span = { start: "k/raced/", end: "k/raced0" };
  const keys = ["a", "b", "c", "d"].map((name) => span.start + name);
  const drawCall = (draw: Draws) => {
    if (draw.chance(0.3)) return callOf(draw, "interference", drawInterference(draw, draw.of(keys)));
    const undo = draw.chance(0.6) ? drawUndo(draw) : null;
    return undo === null ? callOf(draw, "apply", drawApply(draw, span, keys)) : callOf(draw, "undo", undo);
  };
  const contend = ({ session }: Draws) => makeCall(session, drawCall);
  for (let round = 0; round < 4; round++) await race(rivals, { calls: 2, freezeMsMax: 100, freezeShare: 0.5, contend });
}

export async function raceWithLeases(stage: Stage): Promise<void> {
  const session = await stage.connect();
  const draw = new Draws(session);
  const keepers = [keepLease, keepLease, keepLease, keepRegistered, keepRegistered, updateOnLease];
  await Promise.all(keepers.map((keep) => keep(draw, draw.roundTripsMs(2)).catch(asProaError)));
}

async function updateOnLease(draw: Draws): Promise<void> {
  const { library, reference } = draw.session;
  const key = "/expiring";
  const { lease = 0 } = await library.put(key, "1", { ttlMs: 600_000 });
  await (draw.chance(0.5) ? library.incr(key) : library.update(key, () => "2"));
  check(reference.store.keys.get(key)?.lease === lease, "U1", () => `an update has detached ${key} from its lease`);
}

async function race([steady, frozen]: Rivals, { calls, freezeMsMax, freezeShare, contend }: Race): Promise<void> {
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
  await Promise.all([leading, start(frozen), ...(draw.chance(freezeShare) ? [freeze()] : [])]);
}

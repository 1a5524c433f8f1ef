/**
 * An episode is a short and dense scene of a few clients, before or among the faults. It produces the races
 * within a few round trips that the steady clients of a run meet too rarely.
 */
import { asProaError } from "../../../lib/errors.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { between, happens, pick } from "../../run/random_draws.ts";
import { etcdCompaction, httpCompaction } from "../calls/admin_calls.ts";
import { adminMethodCalls } from "../calls/admin_methods.ts";
import { type CallDraw, Draws } from "../calls/draws.ts";
import { makeCall, protocols } from "../clients/caller.ts";
import type { Counter } from "../clients/counter.ts";
import { revokeWaiter } from "../clients/etcd_contenders.ts";
import type { Session } from "../clients/session.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { closeInMidCall } from "./closing.ts";
import { contestLeases } from "./contested_leases.ts";
import { deployAmongHotfixes } from "./hotfixes.ts";
import { compactDuringRanges, deleteDuringSwap, reuseRequestId } from "./interrupted_calls.ts";
import { fallBehind } from "./lagging_followers.ts";
import { observeLateCandidate } from "./late_candidate.ts";
import { waitInLongQueue } from "./long_queue.ts";
import { raceForLock, raceForPeriod, raceToApply, raceWithLeases } from "./races.ts";
import { revokeDuringBatch } from "./revocation.ts";
import { Stage } from "./stage.ts";
import { watchInCrowd } from "./watch_crowd.ts";

/** An episode runs in one of `every` consecutive seeds, so that its share of any range of seeds is certain. */
type Episode = readonly [name: string, every: number, play: (stage: Stage) => Promise<unknown>];

export interface PlannedEpisode {
  /** Counts from the start of the faults. Null: before the faults, when every call must succeed without delay. */
  readonly delayMs: number | null;
  readonly play: () => Promise<unknown>;
}

/** The episodes of a seed. */
export function drawEpisodes(cluster: WholeCluster, counter: Counter): readonly PlannedEpisode[] {
  const { seed, faultsMs } = cluster.plan;
  const episodes: readonly Episode[] = [
    ["tour", 1, tour],
    ["etcd crowd", 3, (stage) => watchInCrowd(stage, "etcd")],
    ["period race", 3, raceForPeriod],
    ["lock race", 3, raceForLock],
    ["library crowd", 4, (stage) => watchInCrowd(stage, "library")],
    ["lagging followers", 4, fallBehind],
    ["closing", 4, closeInMidCall],
    ["lease race", 4, raceWithLeases],
    ["counter race", 5, (stage) => raceToCount(stage, counter)],
    ["compactions", 5, compactRepeatedly],
    ["foreign leases", 3, useForeignLeases],
    ["rest crowd", 10, (stage) => watchInCrowd(stage, "rest")],
    ["contested leases", 2, contestLeases],
    ["revocation", 1, revokeDuringBatch],
    ["compacted ranges", 4, compactDuringRanges],
    ["overtaken swap", 5, deleteDuringSwap],
    ["reused id", 4, reuseRequestId],
    ["revoked waiter", 6, async (stage) => revokeWaiter(new Draws(await stage.signIn()))],
    ["apply race", 4, raceToApply],
    ["hotfixes", 2, deployAmongHotfixes],
    ["long queue", 5, waitInLongQueue],
    ["late candidate", 5, observeLateCandidate],
  ];
  return episodes
    .filter(([, every], at) => (seed + at) % every === 0)
    .map(([name, , play]) => {
      const stage = new Stage(cluster, name);
      // The tour needs keys, and waiting for leases would only postpone the faults.
      const isAmongFaults = play === tour || play === raceWithLeases;
      // A node that the episode pauses must not be one that a fault has paused.
      const isBeforeFaults = play === revokeDuringBatch || (!isAmongFaults && happens(stage.random, 0.5));
      const delayMs = isBeforeFaults ? null : between(stage.random, 0, 0.7 * faultsMs);
      return { delayMs, play: () => play(stage).catch(asProaError) };
    });
}

/** This many consecutive seeds make every call of the library's tables. */
const tourSeeds = 12;

function tour(stage: Stage): Promise<unknown> {
  const { seed } = stage.cluster.plan;
  const session = stage.newSession({ timeoutMs: 5000 });
  const calls = [...Object.values(adminMethodCalls), ...Object.values(protocols.library.calls)];
  return callAtOnce(
    session,
    calls.filter((_, at) => (seed + at) % tourSeeds === 0),
  );
}

async function raceToCount(stage: Stage, counter: Counter): Promise<void> {
  const sessions = [1, 2].map(() => stage.newSession({ space: defaultSpace }));
  await Promise.all([1, 2, 3, 4, 5].map(() => counter.add(pick(stage.random, sessions))));
  await counter.read(pick(stage.random, sessions));
}

/** Compacts at and next to the revision that is compacted already. */
async function compactRepeatedly(stage: Stage): Promise<void> {
  const session = await stage.signIn();
  const draw = new Draws(session);
  const compaction = draw.of([etcdCompaction, etcdCompaction, httpCompaction]);
  for (let count = 0; count < 3; count++)
    await makeCall(session, (next) => compaction(next, next.store.compactedRevision + next.of([0, 0, 0, 1])));
}

/** A limited user tries the calls for leases, of which one has a key that the user may not read. */
async function useForeignLeases(stage: Stage): Promise<void> {
  const { cluster, random, space } = stage;
  if (!cluster.ledger.policy.enabled) return;
  const { lease: id = 0 } = await stage.newSession().library.put(stage.prefix, "", { ttlMs: 60_000 });
  cluster.mix.leases.push({ space, id });
  const { calls } = protocols[pick(random, ["library", "rest"] as const)];
  const leaseCalls = Object.entries(calls).flatMap(([name, call]) => (name.includes("lease") ? [call, call] : []));
  await callAtOnce(stage.newSession({ user: "alice" }), leaseCalls);
}

function callAtOnce(session: Session, calls: readonly CallDraw[]): Promise<unknown> {
  return Promise.all(calls.map((call) => makeCall(session, call)));
}

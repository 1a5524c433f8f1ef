/** Replays old traffic: frames of an earlier incarnation or term, at a machine that has lost the data they refer to. */
import { between, happens, sample } from "../run/random_draws.ts";
import type { Faults, FaultContext } from "./fault.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import { transferLeader } from "./leadership_faults.ts";

/** How long old frames keep being replayed, in election timeouts. */
const replayTimeouts = 6;

export const replayFaults = {
  echoes: (context) => {
    const { cluster, random, timeoutMs, intervalMs, repeat, after } = context;
    cluster.network.startSampling();
    let isBusy = false;
    repeat(intervalMs / 2, () => {
      const { leader } = cluster;
      if (isBusy) return;
      isBusy = true;
      after((2 + replayTimeouts) * timeoutMs, () => (isBusy = false));
      if (leader === null || happens(random, 0.3)) crashAndReplay(context, cluster.victim(random));
      else loseLeadersTail(context, leader);
    });
  },
} satisfies Faults;

/** A machine loses power, and then receives frames sent to its previous incarnation. */
function crashAndReplay({ cluster, timeoutMs, after }: FaultContext, victim: Host): void {
  const replay = cluster.network.captureReplay(victim.id);
  if (victim.isUp) victim.crash();
  for (let times = 1; times <= replayTimeouts; times++) after(times * timeoutMs, () => replay(timeoutMs));
}

/**
 * A leader loses entries that a few followers have stored and acknowledged, because its own disk had not synced them.
 * While those followers are cut off, it is made leader again if possible, writes other entries at the same indexes, and
 * receives the old acknowledgements.
 */
function loseLeadersTail(context: FaultContext, leader: Host): void {
  const { cluster, random, timeoutMs, after, undoAfter } = context;
  const { network, ids } = cluster;
  const others = ids.filter((id) => id !== leader.id);
  const witnesses = sample(random, others, random.integer(1, Math.max(1, Math.floor(others.length / 2))));
  const rest = others.filter((id) => !witnesses.includes(id));
  const hangMs = between(random, 0.2, 1) * timeoutMs;
  leader.disk.hang();
  undoAfter(hangMs, () => leader.disk.release());
  undoAfter(hangMs, network.cuts.add(linksBetween([leader.id, ...witnesses], rest)));
  after(hangMs * 0.99, () => {
    const replay = network.captureReplay(leader.id);
    if (leader.isUp) leader.crash();
    undoAfter(replayTimeouts * timeoutMs, network.cuts.add(linksBetween(witnesses, ids)));
    for (let times = 1; times <= 2 * replayTimeouts; times++) {
      after((times * timeoutMs) / 2, () => {
        const { leader: successor } = cluster;
        if (successor === leader) replay(timeoutMs / 2);
        else if (successor !== null) transferLeader(successor, leader.id);
      });
    }
  });
}

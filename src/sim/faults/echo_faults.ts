/** Replays old traffic: frames of an earlier incarnation or term, at a machine that has lost the data they refer to. */
import { between, happens, sample } from "../run/random_draws.ts";
import { type Faults, meanGapMs, type Trouble } from "./fault.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import { transferLeader } from "./leadership_faults.ts";

/** How long old frames keep being replayed, in election timeouts. */
const echoTimeouts = 6;

export const echoFaults = {
  echoes: (trouble) => {
    const { cluster, random, timeoutMs, repeat, after } = trouble;
    cluster.network.keepSome();
    let isBusy = false;
    repeat(meanGapMs(trouble) / 2, () => {
      const { leader } = cluster;
      if (isBusy) return;
      isBusy = true;
      after((2 + echoTimeouts) * timeoutMs, () => (isBusy = false));
      if (leader === null || happens(random, 0.3)) crashAndEcho(trouble, cluster.victim(random));
      else loseLeadersTail(trouble, leader);
    });
  },
} satisfies Faults;

/** A machine loses power, and then receives frames sent to its previous incarnation. */
function crashAndEcho({ cluster, timeoutMs, after }: Trouble, victim: Host): void {
  const echo = cluster.network.pastOf(victim.id);
  if (victim.isUp) victim.crash();
  for (let times = 1; times <= echoTimeouts; times++) after(times * timeoutMs, () => echo(timeoutMs));
}

/**
 * A leader loses entries that a few followers have stored and acknowledged, because its own disk had not synced them.
 * While those followers are cut off, it is made leader again if possible, writes other entries at the same indexes, and
 * receives the old acknowledgements.
 */
function loseLeadersTail(trouble: Trouble, leader: Host): void {
  const { cluster, random, timeoutMs, after, undoAfter } = trouble;
  const { network, ids } = cluster;
  const others = ids.filter((id) => id !== leader.id);
  const witnesses = sample(random, others, random.integer(1, Math.max(1, Math.floor(others.length / 2))));
  const rest = others.filter((id) => !witnesses.includes(id));
  const hangsMs = between(random, 0.2, 1) * timeoutMs;
  leader.disk.hang();
  undoAfter(hangsMs, () => leader.disk.release());
  undoAfter(hangsMs, network.cuts.add(linksBetween([leader.id, ...witnesses], rest)));
  after(hangsMs * 0.99, () => {
    const echo = network.pastOf(leader.id);
    if (leader.isUp) leader.crash();
    undoAfter(echoTimeouts * timeoutMs, network.cuts.add(linksBetween(witnesses, ids)));
    for (let times = 1; times <= 2 * echoTimeouts; times++) {
      after((times * timeoutMs) / 2, () => {
        const { leader: successor } = cluster;
        if (successor === leader) echo(timeoutMs / 2);
        else if (successor !== null) transferLeader(successor, leader.id);
      });
    }
  });
}

/**
 * Faults that attack the assumption behind leader leases: a voter that heard from a leader votes for no other node for
 * a while.
 */
import { between, happens, pick } from "../run/random_draws.ts";
import type { Faults, FaultContext } from "./fault.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";

export const leaseFaults = {
  // The voters that confirmed the leader all restart at once, while a node that has long been cut off from the leader
  // campaigns (rule R6).
  revivals: ({ cluster, random, timeoutMs, intervalMs, repeat, after, undoAfter }) => {
    repeat(intervalMs, () => {
      const { leader, network } = cluster;
      const others = cluster.hosts.filter((host) => host !== leader);
      if (leader === null || others.length < 2) return;
      const rival = pick(random, others);
      const silenceMs = between(random, 1.2, 3) * timeoutMs;
      undoAfter(silenceMs + 2 * timeoutMs, network.cuts.add(linksBetween([leader.id], [rival.id])));
      cluster.isQuiet = true; // otherwise the rival's log would soon fall behind
      undoAfter(silenceMs, () => (cluster.isQuiet = false));
      after(silenceMs, () => {
        if (cluster.leader !== leader) return;
        undoAfter(1.5 * timeoutMs, network.cuts.add(linksBetween([leader.id], cluster.ids)));
        for (const host of others) {
          if (host === rival || !host.isUp) continue;
          host.crash();
          cluster.restart(host);
        }
      });
    });
  },
  // A process ends and its peers notice the closed connections (rule E9).
  kills: (context) => {
    context.repeat(context.intervalMs, () => {
      const victim = context.cluster.victim(context.random);
      if (victim.isUp) victim.crash();
      reportDown(context, victim);
    });
  },
  // A firewall rejects the leader's peers. The leader looks dead to them, but it still serves lease reads.
  resets: (context) => {
    const { cluster, random, timeoutMs, intervalMs, repeat, undoAfter } = context;
    repeat(intervalMs, () => {
      const { leader, network, ids } = cluster;
      if (leader === null) return;
      undoAfter(between(random, 0, 2 * timeoutMs), network.cuts.add(linksBetween([leader.id], ids)));
      reportDown(context, leader);
    });
  },
  // Nodes restart with different election timeouts, and leaders are cut off meanwhile.
  timeouts: ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    const reconfigure = (host: Host, factor: number): void => {
      if (host.timeoutFactor === factor) return;
      host.timeoutFactor = factor;
      if (!host.isUp) return;
      host.crash();
      cluster.restart(host);
    };
    for (const host of cluster.machines) undoAfter(Infinity, () => reconfigure(host, 1));
    repeat(intervalMs, () => {
      const { leader, hosts, network, ids } = cluster;
      const factor = pick(random, [0.25, 0.5, 1, 4]);
      for (const host of hosts) if (host !== leader && happens(random, 0.8)) reconfigure(host, factor);
      if (leader !== null && happens(random, 0.5))
        undoAfter(between(random, 0, 4 * timeoutMs), network.cuts.add(linksBetween([leader.id], ids)));
    });
  },
} satisfies Faults;

export function reportDown({ cluster, random, timeoutMs, after }: FaultContext, victim: Host): void {
  for (const host of cluster.hosts) {
    if (host !== victim && happens(random, 0.9))
      after(between(random, 0, timeoutMs / 10), () => host.reportDown(victim.id));
  }
}

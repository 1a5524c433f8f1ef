/** Faults around leadership: transfers at bad moments, and leaders that learn late that they were replaced. */
import { epochOf, type Millis, nextEpoch, type NodeId } from "../../raft/mod.ts";
import { between, happens, pick } from "../run/random_draws.ts";
import type { Faults } from "./fault.ts";
import type { Host } from "../world/host.ts";
import { type Link, linksWhere } from "../world/links.ts";

export const leadershipFaults = {
  transfers: ({ cluster, random, intervalMs, repeat }) => {
    repeat(intervalMs / 2, () => {
      const host = happens(random, 0.9) ? (cluster.leader ?? cluster.victim(random)) : cluster.victim(random);
      transferLeader(host, happens(random, 0.7) ? pick(random, cluster.ids) : null);
    });
  },
  // A node that was restored after the others brings such a term. Each group gets one epoch, often early in the run.
  epochs: ({ cluster, random, timeoutMs, repeat }) => {
    repeat(pick(random, [0.2, 2]) * timeoutMs, () => {
      const { group } = pick(random, [...cluster.groups.all]);
      const replicas = cluster.up.filter(({ node }) => node?.hosts(group) === true);
      if (replicas.length === 0 || replicas.some(({ node }) => epochOf(node?.inspect(group).term ?? 0) > 0)) return;
      const host = pick(random, replicas);
      const peer = replicas.find((other) => other !== host) ?? host;
      host.reportTerm(group, peer, nextEpoch({ wallTimeMs: cluster.wallTime(), above: 0 }));
    });
  },
  handovers: ({ cluster, random, timeoutMs, intervalMs, repeat, after, undoAfter }) => {
    repeat(intervalMs, () => {
      const { leader } = cluster;
      if (leader === null) return;
      transferLeader(leader, null);
      // The old leader receives nothing from its successor, which did not wait for an election timeout.
      const atOnce = happens(random, 0.5);
      after(atOnce ? 0 : between(random, 0, 0.1 * timeoutMs), () => {
        const canSend = atOnce || happens(random, 0.3);
        const links = linksWhere(cluster.ids, ({ from, to }) => to === leader.id || (from === leader.id && !canSend));
        undoAfter(between(random, 0.2 * timeoutMs, 2 * timeoutMs), cluster.network.cuts.add(links));
      });
    });
  },
  // The responses to a leader's last messages arrive so late that it believes it leads after it was replaced.
  "late-answers": ({ cluster, random, timeoutMs, intervalMs, repeat, after, undoAfter }) => {
    repeat(intervalMs, () => {
      const { leader } = cluster;
      if (leader === null) return;
      const cut = (isCut: (link: Link) => boolean, durationMs: Millis): void =>
        undoAfter(durationMs, cluster.network.cuts.add(linksWhere(cluster.ids, isCut)));
      const pauseMs = between(random, 0.2, 1) * timeoutMs;
      leader.sleep();
      undoAfter(pauseMs, () => leader.wakeUp());
      cut(({ from }) => from === leader.id, between(random, 1.5, 3) * timeoutMs);
      after(pauseMs, () => cut(({ to }) => to === leader.id, between(random, 0.5, 2) * timeoutMs));
    });
  },
} satisfies Faults;

/** Asks `host` to transfer leadership, to the most up-to-date voter or to a given node. */
export function transferLeader(host: Host, to: NodeId | null): void {
  host.request((node, onResponse) => node.transferLeader(0, to, onResponse));
}

/** Network faults: lost, delayed, duplicated or corrupted frames, and partitions of every shape. */
import { assert } from "../../lib/assert.ts";
import type { Random } from "../../lib/random.ts";
import type { NodeId } from "../../raft/mod.ts";
import { between, happens, pick, sample, shuffled } from "../run/random_draws.ts";
import type { Faults, FaultContext } from "./fault.ts";
import { type Link, linksBetween, linksWhere } from "../world/links.ts";
import type { NetworkConditions, SimNetwork } from "../world/network.ts";

/** What network faults need of a simulated cluster. */
interface NetworkedCluster {
  readonly network: SimNetwork;
  readonly ids: readonly NodeId[];
  readonly leader: { readonly id: NodeId } | null;
  victim(random: Random): { readonly id: NodeId };
}

export const networkFaults = {
  loss: ({ cluster, strength }) => changeNetwork(cluster, { loss: 0.3 * strength }),
  duplicates: ({ cluster, strength }) => changeNetwork(cluster, { duplicates: 0.5 * strength }),
  delays: ({ cluster, strength, timeoutMs }) =>
    changeNetwork(cluster, { spreadMs: 0.3 * strength * strength * timeoutMs }),
  replays: ({ cluster, strength }) => changeNetwork(cluster, { replays: 0.15 * strength }),
  stragglers: ({ cluster, strength }) => changeNetwork(cluster, { stragglers: 0.2 * strength }),
  // The messages from the leader to one peer are repeatedly reordered for a while.
  shuffles: ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    repeat(intervalMs / 2, () => {
      const { leader } = cluster;
      if (leader === null || cluster.ids.length < 2) return;
      const to = pick(
        random,
        cluster.ids.filter((id) => id !== leader.id),
      );
      undoAfter(between(random, 0, 4 * timeoutMs), cluster.network.shuffles.add([{ from: leader.id, to }]));
    });
  },
  corruption: ({ cluster, strength }) => changeNetwork(cluster, { corruption: 0.1 * strength }),
  partitions: (context) => {
    repeatCut(context, ({ random, cluster }) => {
      const left = sample(random, cluster.ids, random.integer(1, Math.max(1, Math.floor(cluster.ids.length / 2))));
      return linksBetween(
        left,
        cluster.ids.filter((id) => !left.includes(id)),
      );
    });
  },
  "one-way": (context) => {
    repeatCut(context, ({ random, cluster }) => {
      const victim = cluster.victim(random).id;
      const isInbound = happens(random, 0.5);
      const isAffected = happens(random, 0.5) ? () => true : () => happens(random, 0.5);
      return linksWhere(cluster.ids, ({ from, to }) => (isInbound ? to : from) === victim && isAffected());
    });
  },
  rings: (context) => {
    repeatCut(context, ({ random, cluster }) => {
      // Every node still sees a majority, and no two see the same one.
      const ring = shuffled(random, cluster.ids);
      const reach = Math.ceil(Math.floor(ring.length / 2) / 2);
      return linksWhere(cluster.ids, (link) => ringDistance(ring, link) > reach);
    });
  },
  bridges: (context) => {
    repeatCut(context, ({ random, cluster }) => {
      const [, ...others] = shuffled(random, cluster.ids); // the first node stays connected to both sides
      const middle = Math.ceil(others.length / 2);
      return linksBetween(others.slice(0, middle), others.slice(middle));
    });
  },
  flapping: ({ cluster, random, timeoutMs, intervalMs, repeat, after, undoAfter }) => {
    repeat(intervalMs, () => {
      if (cluster.ids.length < 2) return;
      const [left, right] = sample(random, cluster.ids, 2);
      assert(left !== undefined && right !== undefined, "two nodes make a link");
      const flap = (flapsLeft: number): void => {
        undoAfter(between(random, 0, timeoutMs / 2), cluster.network.cuts.add(linksBetween([left], [right])));
        if (flapsLeft > 0) after(between(random, 0, timeoutMs), () => flap(flapsLeft - 1));
      };
      flap(random.integer(2, 8));
    });
  },
  swizzle: ({ cluster, random, timeoutMs, intervalMs, repeat, after, undoAfter }) => {
    repeat(intervalMs * 2, () => {
      const victims = sample(random, cluster.ids, random.integer(1, cluster.ids.length));
      for (const victim of victims) {
        after(between(random, 0, 2 * timeoutMs), () => {
          undoAfter(
            between(random, timeoutMs, 4 * timeoutMs),
            cluster.network.cuts.add(linksBetween([victim], cluster.ids)),
          );
        });
      }
    });
  },
} satisfies Faults<NetworkedCluster>;

function changeNetwork(cluster: NetworkedCluster, change: Partial<NetworkConditions>): void {
  cluster.network.conditions = { ...cluster.network.conditions, ...change };
}

/** Repeatedly cuts the links that `choose` selects, and restores them after a while. */
function repeatCut(
  context: FaultContext<NetworkedCluster>,
  choose: (context: FaultContext<NetworkedCluster>) => readonly Link[],
): void {
  const { cluster, random, timeoutMs, repeat, undoAfter } = context;
  repeat(context.intervalMs, () => {
    undoAfter(
      between(random, 0, (happens(random, 0.5) ? 1.5 : 5) * timeoutMs),
      cluster.network.cuts.add(choose(context)),
    );
  });
}

function ringDistance(ring: readonly NodeId[], { from, to }: Link): number {
  const distance = Math.abs(ring.indexOf(from) - ring.indexOf(to));
  return Math.min(distance, ring.length - distance);
}

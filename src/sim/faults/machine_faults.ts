/** Machine faults: crashes, stops, pauses and clock errors. */
import { between, happens } from "../run/random_draws.ts";
import type { Faults } from "./fault.ts";
import { driftMax } from "../run/plan.ts";

export const machineFaults = {
  crashes: ({ cluster, random, timeoutMs, intervalMs, repeat, after }) => {
    repeat(intervalMs, () => {
      const victims = happens(random, 0.15) ? cluster.hosts : [cluster.victim(random)];
      const crash = (repeatsLeft: number): void => {
        for (const host of victims) if (host.isUp) host.crash();
        // A machine may crash again as soon as it has restarted.
        if (repeatsLeft > 0) after(between(random, 0, timeoutMs), () => crash(repeatsLeft - 1));
      };
      crash(happens(random, 0.4) ? random.integer(1, 5) : 0);
    });
  },
  "sudden-crashes": ({ cluster, strength, undoAfter }) => {
    for (const host of cluster.machines) {
      host.powerCutProbability = 0.01 * strength;
      undoAfter(Infinity, () => (host.powerCutProbability = 0));
    }
  },
  stops: ({ cluster, random, intervalMs, repeat }) => {
    repeat(intervalMs, () => {
      const host = cluster.victim(random);
      if (host.isUp && !host.isAsleep) host.stop();
    });
  },
  pauses: ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    repeat(intervalMs / 2, () => {
      const victims = happens(random, 0.3)
        ? cluster.hosts.filter(() => happens(random, 0.5))
        : [cluster.victim(random)];
      for (const host of victims) {
        if (host.isUp) host.sleep();
        undoAfter(between(random, 0, (happens(random, 0.5) ? 0.5 : 4) * timeoutMs), () => host.wakeUp());
      }
    });
  },
  // Everything is slow but nothing is broken: machines are scheduled only intermittently, and disks are slow.
  busy: ({ cluster, random, strength, timeoutMs, repeat, undoAfter }) => {
    const stallMs = 2 * strength * timeoutMs;
    for (const host of cluster.machines) {
      host.disk.latencyFactor = cluster.plan.writeMs === 0 ? 1 : (strength * timeoutMs) / cluster.plan.writeMs;
      undoAfter(Infinity, () => (host.disk.latencyFactor = 1));
      repeat(2 * stallMs, () => {
        if (!host.isUp) return;
        host.sleep();
        undoAfter(between(random, 0, stallMs), () => host.wakeUp());
      });
    }
  },
  drift: ({ cluster, random, strength, timeoutMs, repeat }) => {
    const change = (): void => {
      for (const host of cluster.machines) host.setClockRate(1 + driftMax * strength * between(random, -1, 1));
    };
    change();
    repeat(8 * timeoutMs, change);
  },
  leaps: ({ cluster, random, timeoutMs, intervalMs, repeat }) => {
    repeat(intervalMs, () => {
      const victims = happens(random, 0.5)
        ? [cluster.victim(random)]
        : cluster.hosts.filter(() => happens(random, 0.5));
      for (const host of victims) {
        // A follower's clock jump breaks its promise to the leader. A leader's jump only shortens its own lease.
        const isLeader = host.isUp && host.state.role.kind === "leader";
        if (isLeader || !cluster.plan.leasesHold) host.jumpClock(between(random, 0, 3 * timeoutMs));
      }
    });
  },
} satisfies Faults;

/** Faults that strike a node at a step of a rotation or revocation. The steps take milliseconds, so faults at random times miss them. */
import type { Random } from "../../../lib/random.ts";
import { revokedIn } from "../../../service/access/certificate_records.ts";
import { adoptedRecordPrefix, rotationIn } from "../../../service/join/join_records.ts";
import { Records, type Store } from "../../../store/mod.ts";
import { between, happens, pick } from "../../run/random_draws.ts";
import type { Host } from "../../world/host.ts";
import { type Link, linksBetween } from "../../world/links.ts";
import type { ManagedCluster } from "./managed_cluster.ts";

/** Each begins an outage, and returns the function that ends it. */
const outages = {
  "is cut off": cutOff,
  "reaches no peer port": (cluster, host) => cluster.network.cuts.add(linksOf(cluster, host)),
  "restarts alone"(cluster, host) {
    if (host.isUp) host.crash();
    cluster.restart(host);
    return cutOff(cluster, host);
  },
  "is down"(cluster, host) {
    cluster.switchedOff.add(host);
    if (host.isUp) cluster.kill(host);
    return () => {
      cluster.switchedOff.delete(host);
      cluster.restart(host);
    };
  },
  "gets no entries"(cluster, host) {
    cluster.stateOf(host).laggingGroup = 0;
    return () => (cluster.stateOf(host).laggingGroup = undefined);
  },
} satisfies Record<string, (cluster: ManagedCluster, host: Host) => () => void>;

type OutageName = keyof typeof outages;

/** A node changes about this many files in one rotation. */
const writesPerRotation = 12;

/** Schedules one outage of `host` for the rotation that begins now. */
export function planOutage(cluster: ManagedCluster, random: Random, host: Host, durationMs: number): void {
  const { timeline } = cluster;
  const name = pick(random, Object.keys(outages) as readonly OutageName[]);
  const begin = (): void => beginOutage(cluster, host, name, durationMs);
  let reportsLeft = pick(random, [0, 1, 1, 2]);
  if (reportsLeft === 0) return void timeline.after(between(random, 0, 10 * cluster.plan.delayMs), begin);
  let reported: number | undefined;
  const onEntry = ({ records }: Store): void => {
    const own = records.list(`${adoptedRecordPrefix}${host.id}`).length;
    reportsLeft -= Math.max(0, own - (reported ?? own));
    reported = own;
    if (reportsLeft > 0) return;
    cluster.entryListeners.delete(onEntry);
    timeline.after(0, begin);
  };
  cluster.entryListeners.add(onEntry);
}

/** `host` does not learn that the end of the next rotation is committed, unless it leads by then. */
export function planMissedEnd(cluster: ManagedCluster, random: Random, host: Host): void {
  const name = pick(random, ["is cut off", "reaches no peer port", "reaches no peer port", "restarts alone"] as const);
  let hasBegun = false;
  const onEntry = ({ records }: Store): void => {
    const isRotating = rotationIn(records) !== null;
    hasBegun ||= isRotating;
    if (isRotating || !hasBegun) return;
    cluster.entryListeners.delete(onEntry);
    cluster.timeline.after(0, () => {
      cluster.network.dropAll(); // the leader has already sent its commit index
      beginOutage(cluster, host, name, between(random, 300, 1500));
    });
  };
  cluster.entryListeners.add(onEntry);
}

export function beginAnyOutage(cluster: ManagedCluster, random: Random, host: Host, durationMs: number): void {
  beginOutage(cluster, host, pick(random, [...(Object.keys(outages) as OutageName[]), "gets no entries"]), durationMs);
}

/** The leader acknowledges the next revocation of a certificate, and no other node learns that it is committed. */
export function planLostLeader(cluster: ManagedCluster, durationMs: number): void {
  const before = revokedIn(cluster.leader?.node?.records ?? Records.none).length;
  const onEntry = ({ records }: Store): void => {
    const { leader } = cluster;
    if (revokedIn(records).length <= before) return;
    cluster.entryListeners.delete(onEntry);
    cluster.timeline.after(0, () => {
      cluster.network.dropAll();
      if (leader !== null) beginOutage(cluster, leader, "is cut off", durationMs);
    });
  };
  cluster.entryListeners.add(onEntry);
}

/** At one of the next changes of its files, `host` loses power, or its disk becomes full for a while. */
export function planWriteFailure(cluster: ManagedCluster, random: Random, host: Host): void {
  const { timeline, writeGuards } = cluster;
  const isPowerCut = happens(random, 0.5);
  let writesLeft = random.integer(1, writesPerRotation);
  const end = (): void => {
    writeGuards.delete(permits);
    if (isPowerCut && host.isUp) host.crash();
  };
  const permits = (writer: Host): boolean => {
    if (writer !== host) return true;
    if (--writesLeft === 0) timeline.after(isPowerCut ? 0 : between(random, 0, 1000), end);
    return writesLeft > 0;
  };
  writeGuards.add(permits);
}

function beginOutage(cluster: ManagedCluster, host: Host, name: OutageName, durationMs: number): void {
  cluster.trace.note(host.id, () => `fault: n${host.id} ${name} for ${Math.round(durationMs)} ms`);
  cluster.timeline.after(durationMs, outages[name](cluster, host));
}

/** Clients still reach the node. */
function cutOff(cluster: ManagedCluster, host: Host): () => void {
  const undos = [cluster.network.cuts, cluster.sockets.blocked].map((set) => set.add(linksOf(cluster, host)));
  return () => undos.forEach((undo) => undo());
}

function linksOf({ machines }: ManagedCluster, host: Host): readonly Link[] {
  const ids = machines.map(({ id }) => id);
  return linksBetween([host.id], ids);
}

/**
 * Requests that reach a node at a moment that random faults rarely hit. They run in the cluster of `strandings`, which
 * has a learner and no other clients.
 */
import { asProaError, ProaError } from "../../lib/errors.ts";
import { defaultSpace } from "../../wire/mod.ts";
import { transferLeader } from "../faults/leadership_faults.ts";
import { cutOff } from "../faults/stranding_faults.ts";
import { check } from "../run/violation.ts";
import type { Host } from "../world/host.ts";
import { Draws } from "./calls/draws.ts";
import { renewLeases } from "./calls/etcd_keys.ts";
import { makeCall, plainCall } from "./clients/caller.ts";
import { Session } from "./clients/session.ts";
import { checkWatchError, drawWatch, watchLibrary } from "./clients/watch_protocols.ts";

/** A new member gets a watch before it has any entry (U5). */
export async function watchBeforeCatchUp({ cluster, options }: Session, learner: Host): Promise<void> {
  const session = new Session(cluster, "early watcher", { ...options, hosts: [learner] });
  cluster.stateOf(learner).laggingGroup = 0;
  await cluster.until(() => (cluster.wholeNodeOf(learner)?.service ?? null) !== null);
  const draw = new Draws(session, learner);
  const watch = drawWatch(draw, "library", { key: draw.key() }, 0, draw.store.revision + 1);
  const abort = new AbortController();
  const watching = watchLibrary(draw, watch, abort.signal).then(() => null, asProaError);
  await cluster.sleep(30 * cluster.plan.delayMs);
  cluster.stateOf(learner).laggingGroup = undefined;
  await cluster.until(() => learner.node?.catchUpOf(0) === "current");
  abort.abort(new ProaError("STOPPING", "the watch was closed"));
  checkWatchError(session, watch, await watching);
}

/** Leadership moves twice. The learner misses both transfers, and the first leader misses the second (rule C4). */
export async function forwardInChain(session: Session, first: Host, learner: Host): Promise<void> {
  const { cluster } = session;
  const [second, third] = cluster.hosts.filter((host) => host !== first) as [Host, Host];
  const heal = cluster.network.cuts.add([
    { from: second.id, to: learner.id },
    { from: third.id, to: learner.id },
    { from: third.id, to: first.id },
  ]);
  transferLeader(first, second.id);
  await cluster.until(() => first.state.leader === second.id, 300);
  transferLeader(second, third.id);
  await cluster.until(() => second.state.leader === third.id, 300);
  await Promise.all([makeCall(session, plainCall("rest", "put"), learner), cluster.sleep(100).then(heal)]);
}

/** All disks hang while a renewal is in flight, until the leader has proposed the expiry too. The model ignores that expiry. */
export async function renewBeforeExpiry(session: Session, leader: Host): Promise<void> {
  const { cluster } = session;
  const lease = await session.library.lease.grant({ ttlMs: 1000 }).catch(asProaError);
  if (lease instanceof ProaError) return;
  await cluster.sleep(700);
  for (const { disk } of cluster.hosts) disk.hang();
  const renewal = makeCall(session, (draw) => renewLeases(draw, [lease.id]), leader);
  await cluster.sleep(500);
  for (const { disk } of cluster.hosts) disk.release();
  await renewal;
}

/** A node without a leader is stopped, and its drain cannot complete a write (U20). */
export async function stopWithHeldWrite({ cluster }: Session, learner: Host): Promise<void> {
  const session = new Session(cluster, "patient client", { user: null, space: defaultSpace, timeoutMs: 20_000 });
  cutOff(cluster, [learner.id]);
  if (!(await cluster.until(() => learner.state.leader === null, 3000))) return;
  const outcome = makeCall(session, plainCall("etcd", "put"), learner);
  await cluster.sleep(8 * cluster.plan.delayMs);
  cluster.disableRestart(learner);
  await cluster.wholeNodeOf(learner)?.stop();
  check((await outcome) !== null, "U20", () => `n${learner.id} has completed a write without a leader`);
}

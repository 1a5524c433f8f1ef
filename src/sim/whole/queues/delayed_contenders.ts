/** Contenders for which the log, the results of their writes or all responses are delayed (U6). */
import { lockKeyPrefix } from "../../../client/leases/lock.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { assert } from "../../../lib/assert.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { linksBetween } from "../../world/links.ts";
import { etcdCompaction } from "../calls/admin_calls.ts";
import type { CallDraw } from "../calls/draws.ts";
import { plainEtcdCalls } from "../calls/etcd_keys.ts";
import { makeCall } from "../clients/caller.ts";
import { lockQueueIn } from "../clients/lock_holders.ts";
import { Session } from "../clients/session.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";

interface Nodes {
  readonly leader: Host;
  readonly follower: Host;
}

const options = { user: null, space: defaultSpace, timeoutMs: 20_000 } as const;
const queue = { start: "m/", end: "m0", isPrefix: true };

/** The follower learns of a compaction before the results of two transactions. With small pages, one has a second step. */
export async function joinBesideCompaction(cluster: WholeCluster, { leader, follower }: Nodes): Promise<void> {
  const session = new Session(cluster, "mutex", options);
  const call = (drawCall: CallDraw, host: Host): Promise<ProaError | null> => makeCall(session, drawCall, host);
  for (const key of ["m/a", "m/b", "m/c", "m/d"]) await call((draw) => plainEtcdCalls.create(draw, key), follower);
  const joined = call(
    (draw) => [plainEtcdCalls.joinQueue(draw, "m/e", 0, queue), plainEtcdCalls.putAndRange(draw, "m/f", queue)],
    follower,
  );
  const deliver = await delayResult(session, "m/f", follower);
  await call((draw) => plainEtcdCalls.delete(draw, "m/a"), leader);
  await call((draw) => etcdCompaction(draw, draw.store.revision), leader);
  await cluster.sleep(cluster.plan.limits.heartbeatMs);
  deliver();
  const error = await joined;
  check(error === null, "U6", () => `a transaction has failed beside a compaction: ${error?.message}`);
}

/** Blocks the connections from `node` to the other nodes as soon as `key` is written. Returns a function that ends that. */
export async function delayResult({ cluster, reference }: Session, key: string, node: Host): Promise<() => void> {
  const { timeline, plan } = cluster;
  for (const until = timeline.now + 200; !reference.store.keys.has(key) && timeline.now < until;)
    await cluster.sleep(plan.delayMs / 3);
  return cluster.sockets.blocked.add(linksBetween([node.id], cluster.ids));
}

/** The transaction of `Mutex` needs nothing from the replica of its node. */
export async function joinThroughLaggard(cluster: WholeCluster, { follower }: Nodes): Promise<void> {
  const session = new Session(cluster, "lagging mutex", options);
  cluster.stateOf(follower).laggingGroup = 0;
  const error = await makeCall(session, (draw) => plainEtcdCalls.joinQueue(draw, "m/g", 0, queue), follower);
  cluster.stateOf(follower).laggingGroup = undefined;
  check(error === null, "U6", () => `a transaction has failed on a node that lags: ${error?.message}`);
}

/**
 * A waiter of the library reaches only the follower, which lags from the moment that the lock is free. If its polls are
 * refused, its entry is then deleted. Otherwise it can reach the other nodes again, and must get the lock there.
 */
export async function waitOnLaggard(cluster: WholeCluster, nodes: Nodes): Promise<void> {
  for (const isRefused of [true, false]) {
    const { follower } = nodes;
    const name = isRefused ? "refused" : "polled";
    const { library } = new Session(cluster, `holder of ${name}`, options);
    const waiter = new Session(cluster, `waiter for ${name}`, options);
    const limits = cluster.wholeNodeOf(follower)?.service?.context.limits;
    assert(limits !== undefined, "the follower is down");
    const held = await library.lock(name, { ttlMs: 600_000 });
    using faults = new DisposableStack();
    const others = cluster.ids.filter((id) => id !== follower.id);
    const reconnect = cluster.sockets.blocked.add(linksBetween([waiter.machine.process.id], others));
    const { watchersMax } = limits;
    faults.defer(() => Object.assign(limits, { watchersMax }));
    if (isRefused) Object.assign(limits, { watchersMax: 0 });
    let token = 0;
    const waiting = waiter.library.lock(name, { ttlMs: 600_000 }).catch(asProaError);
    void waiting.then((lock) => (token = lock instanceof ProaError ? -1 : lock.token));
    await cluster.sleep(2500);

    faults.defer(() => (cluster.stateOf(follower).laggingGroup = undefined));
    if (!isRefused) cluster.stateOf(follower).laggingGroup = 0;
    await held.release();
    if (isRefused) {
      const { revision } = waiter.reference.store;
      await cluster.until(() => (follower.node?.view(0).revision ?? 0) >= revision);
      cluster.stateOf(follower).laggingGroup = 0;
      const { revision: deletedAt } = await library.deleteRange({ prefix: lockKeyPrefix(name) });
      await cluster.sleep(4 * cluster.plan.delayMs); // a response from before the deletion may be in transit
      const wasInTime = token !== 0;
      await cluster.sleep(2500);
      check(wasInTime || token === 0 || token > deletedAt, "U6", () => "a waiter got the lock with a deleted entry");
    }
    reconnect();
    if (isRefused) faults.dispose();
    check(await cluster.until(() => token > 0, 15_000), "U6", () => `a waiter on n${follower.id} never got its turn`);
    faults.dispose();
    const lock = await waiting;
    if (!(lock instanceof ProaError)) await lock.release();
  }
}

/** A waiter of the library is aborted while it reaches no node. Its entry must not stay until its lease ends. */
export async function abortInOutage(cluster: WholeCluster): Promise<void> {
  const name = "aborted";
  const session = new Session(cluster, "aborted waiter", { ...options, timeoutMs: 2000 });
  const { library, machine } = session;
  const entryCount = (): number => lockQueueIn(session.reference.store, name).length;
  await library.put(`${lockKeyPrefix(name)}holder`, "");
  const controller = new AbortController();
  const waiting = library.lock(name, { ttlMs: 600_000, signal: controller.signal }).catch(asProaError);
  await cluster.until(() => entryCount() === 2);
  const reconnect = cluster.sockets.blocked.add(linksBetween([machine.process.id], cluster.ids));
  for (const connection of machine.process.connections) connection.endOf(machine.process).close();
  controller.abort(new ProaError("STOPPING", "the wait was aborted"));
  await waiting;
  await cluster.sleep(2500);
  reconnect();
  check(await cluster.until(() => entryCount() === 1), "U6", () => "an aborted waiter stays in the queue");
}

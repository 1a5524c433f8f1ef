/**
 * The fault `strandings` on whole nodes: clients read through the nodes that still follow a replaced leader (U1). It has
 * a cluster of its own, because few seeds have five voters or a lasting learner.
 */
import { asProaError, ProaError } from "../../lib/errors.ts";
import type { Random } from "../../lib/random.ts";
import { defaultSpace } from "../../wire/mod.ts";
import { cutOff, drawMinority } from "../faults/stranding_faults.ts";
import type { Plan } from "../run/plan.ts";
import { pick, streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Host } from "../world/host.ts";
import { serverOf } from "../world/incarnation.ts";
import { makeCall, plainCall } from "./clients/caller.ts";
import { Session } from "./clients/session.ts";
import { forwardInChain, renewBeforeExpiry, stopWithHeldWrite, watchBeforeCatchUp } from "./late_requests.ts";
import { abortInOutage, joinBesideCompaction, joinThroughLaggard, waitOnLaggard } from "./queues/delayed_contenders.ts";
import { strandWaiters } from "./queues/stranded_waiters.ts";
import { recoveryMs, type WholeCluster } from "./world/whole_cluster.ts";

const rounds = 2;

/** Three voters or five, and a learner. The election timeout leaves the old leader time to respond to reads. */
export function strandingPlanOf(plan: Plan): Plan {
  const nodes = pick(streamOf(plan.seed, "voters of strandings"), [3, 5]);
  const limits = { ...plan.limits, electionTimeoutMs: 1000, heartbeatMs: 310 };
  return { ...plan, nodes, joiners: 1, faults: new Map([["partitions", 1]]), limits };
}

export async function strandLeaders(cluster: WholeCluster): Promise<void> {
  const random = streamOf(cluster.plan.seed, "strandings");
  const session = new Session(cluster, "client", { user: null, space: defaultSpace, timeoutMs: 2000 });
  cluster.start();
  await awaitOneLeader(cluster);
  const learner = cluster.host(cluster.plan.nodes + 1);
  await addLearner(session, learner);
  await watchBeforeCatchUp(session, learner);
  for (let round = 0; round < rounds; round++) await strand(session, await awaitOneLeader(cluster), random);
  await forwardInChain(session, await awaitOneLeader(cluster), learner);
  await disturbQueues(cluster, learner);
  const leader = await awaitOneLeader(cluster);
  if (cluster.plan.seed % 2 === 0) await renewBeforeExpiry(session, leader);
  else await stopWithHeldWrite(session, learner);
}

/** Each scene has its clients on a voter that follows. */
async function disturbQueues(cluster: WholeCluster, learner: Host): Promise<void> {
  const random = streamOf(cluster.plan.seed, "queues of strandings");
  const settle = (): Promise<Host> => awaitOneLeader(cluster);
  const drawNodes = async (): Promise<{ readonly leader: Host; readonly follower: Host }> => {
    const leader = await settle();
    const followers = cluster.hosts.filter((host) => host !== leader && host !== learner);
    return { leader, follower: pick(random, followers) };
  };
  for (const play of [joinBesideCompaction, joinThroughLaggard, waitOnLaggard, abortInOutage])
    await play(cluster, await drawNodes());
  await strandWaiters(cluster, (await drawNodes()).follower, random, settle);
}

async function addLearner({ cluster, library }: Session, host: Host): Promise<void> {
  const result = await library.admin.addLearner(serverOf(host.id), { timeoutMs: recoveryMs }).catch(asProaError);
  check(!(result instanceof ProaError), "U8", () => `cannot add n${host.id} without a fault`);
  cluster.stateOf(host).joined = cluster.ids.map(serverOf);
  cluster.join(host);
}

/** Waits until every node is ready and follows the same leader. */
export async function awaitOneLeader(cluster: WholeCluster): Promise<Host> {
  const follows = ({ node }: Host): boolean =>
    node?.view(0).ready === true && node.view(0).leader === cluster.leader?.id;
  await cluster.eventually(
    () => cluster.hosts.every(follows),
    "U8",
    () => "the nodes have not agreed on a leader",
  );
  return cluster.leader as Host;
}

async function strand(session: Session, leader: Host, random: Random): Promise<void> {
  const { cluster } = session;
  const { delayMs, limits } = cluster.plan;
  const call = (kind: "put" | "get", host: Host): Promise<unknown> =>
    makeCall(session, plainCall(pick(random, ["rest", "etcd"] as const), kind), host);
  await call("put", leader);
  const minority = drawMinority(leader, random);
  cluster.trace.note(leader.id, () => `fault: strandings of n${minority.join(", n")}`);
  const { heal, others } = cutOff(cluster, minority);
  await cluster.sleep(2 * delayMs); // a message of the leader that is still in flight would cancel the report
  for (const host of others) host.reportDown(leader.id);
  await cluster.until(() => cluster.leader !== leader, limits.electionTimeoutMs);
  await call("put", cluster.leader ?? leader);
  await Promise.all(minority.flatMap((id) => [1, 2, 3].map(() => call("get", cluster.host(id)))));
  heal();
}

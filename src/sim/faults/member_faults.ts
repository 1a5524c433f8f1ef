/**
 * Membership changes during other faults: machines join, learners are promoted, and any node may be removed, including
 * the leader.
 */
import type { GuardedOutcome, MembershipRequest, SpaceVoters } from "../../store/groups/mod.ts";
import { type GroupId, type NodeId, membersOf } from "../../raft/mod.ts";
import { between, happens, pick, sample, streamOf } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { serverOf } from "../world/incarnation.ts";
import type { Faults, FaultContext } from "./fault.ts";
import { check } from "../run/violation.ts";
import { isQuorum } from "../checks/quorums.ts";

export const memberFaults = {
  members: (context) => {
    const { cluster, random, timeoutMs, repeat } = context;
    const operators = allowsConcurrentChanges(cluster) ? random.integer(1, 3) : 1;
    for (let number = 1; number <= operators; number++) startOperator(context, number);
    startMoves(context);
    // A removed node keeps running for a while, and must not disturb the others.
    const lingerMs = timeoutMs * between(random, 2, 20);
    repeat(lingerMs / 2, () => {
      const { retired } = cluster.safety.configurations.current.membership;
      checkSpacesKeepQuorum(cluster);
      const removed = cluster.hosts.filter(({ id }) => retired.includes(id) && happens(random, 0.5));
      for (const host of removed) cluster.retire(host);
    });
  },
} satisfies Faults;

/** Two concurrent changes could together leave only lost machines. */
export function allowsConcurrentChanges({ plan }: Cluster): boolean {
  return !(["bit-rot", "segment-rot", "wipes"] as const).some((name) => plan.faults.has(name));
}

/** Requests these voters on behalf of another fault. The run must allow concurrent changes. */
export function requestVoters(context: FaultContext, change: { voters: readonly NodeId[]; demote: boolean }): void {
  requestChange(context, { number: 0, request: { kind: "set", ...change }, plan: false }, () => undefined);
}

/** An operator that requests membership changes one at a time, waiting for each to finish. */
function startOperator(context: FaultContext, number: number): void {
  const { cluster, random, timeoutMs, repeat, after } = context;
  let isPending = false;
  repeat(context.intervalMs / 3, () => {
    const request = isPending ? null : drawRequest(context);
    if (request === null || !keepsQuorum(cluster, request)) return;
    if (request.kind === "add") {
      // A machine may be started before it is a member, or only afterwards.
      const { id } = request.server;
      after(happens(random, 0.5) ? 0 : between(random, 0, 2 * timeoutMs), () => cluster.join(cluster.host(id)));
    }
    isPending = true;
    requestChange(context, { number, request, plan: happens(random, 0.1) }, () => (isPending = false));
  });
}

/** In some runs, members store new addresses while other changes are in progress. The network routes by id alone. */
function startMoves(context: FaultContext): void {
  const { cluster } = context;
  const random = streamOf(cluster.plan.seed, "moves");
  const moveOne = (): void => {
    const { id } = pick(random, cluster.hosts);
    const server = { id, replicate: `n${id}:${random.integer(3, 9999)}`, service: serverOf(id).service };
    requestChange(
      { ...context, random },
      { number: 0, request: { kind: "move", server }, plan: false },
      () => undefined,
    );
    context.after(between(random, 0, context.intervalMs), moveOne);
  };
  if (happens(random, 0.2)) context.after(between(random, 0, context.intervalMs), moveOne);
}

/** Whether a majority of healthy machines remains after the request. */
function keepsQuorum(cluster: Cluster, request: MembershipRequest): boolean {
  if (!cluster.hosts.some((host) => host.isLost)) return true;
  cluster.requests.add(request);
  const survives = cluster.survives((host) => host.isLost);
  cluster.requests.delete(request);
  return survives;
}

/** Draws a change: an addition while there is a machine to join, otherwise anything. */
function drawRequest({ cluster, random }: FaultContext): MembershipRequest | null {
  const { voters, learners, retired } = (cluster.leader?.state ?? cluster.safety.configurations.current).membership;
  const members = [...voters, ...learners];
  const nonMembers = cluster.machines.filter(({ id }) => !members.includes(id) && !retired.includes(id));
  // Any request would be rejected.
  if (members.length < 2 && happens(random, 0.9) && nonMembers.length === 0) return null;
  if (happens(random, 0.02) && retired.length > 0) return addRequest(pick(random, retired)); // must be rejected
  if (nonMembers.length > 0 && happens(random, 0.5)) return addRequest(pick(random, nonMembers).id);
  if (learners.length > 0 && happens(random, 0.6)) return { kind: "promote", id: pick(random, learners) };
  if (happens(random, 0.5)) {
    const { leader } = cluster;
    return { kind: "remove", id: leader !== null && happens(random, 0.4) ? leader.id : pick(random, members) };
  }
  return { kind: "set", voters: sample(random, members, random.integer(1, members.length)) };
}

function addRequest(id: NodeId): MembershipRequest {
  return { kind: "add", server: serverOf(id) };
}

/** Requests a change, usually from the leader. `onEnd` is called once no node is working on it any more. */
function requestChange(
  context: FaultContext,
  change: { readonly number: number; readonly request: MembershipRequest; readonly plan: boolean },
  onEnd: () => void,
): void {
  const { cluster, random } = context;
  const { number, request, plan } = change;
  const { requests, trace, leader } = cluster;
  const host = leader !== null && happens(random, 0.8) ? leader : pick(random, cluster.hosts);
  const end = (result: string): void => {
    requests.delete(request);
    trace.note(number, () => `o${number} ${describeRequest(request)}: ${result}`);
    onEnd();
  };
  requests.add(request);
  trace.note(number, () => `o${number} asks ${plan ? "whether to " : "to "}${describeRequest(request)} at n${host.id}`);
  const wasSent = host.request(
    (node, onResponse) => {
      const done = (outcome: GuardedOutcome): void => {
        onResponse();
        checkOutcome(cluster, request, outcome);
        end("reason" in outcome ? `${outcome.kind}, ${outcome.reason}` : outcome.kind);
        // Like the service, continue until the demoted nodes are gone. A learner's removal affects no quorum.
        const isLearner = (id: NodeId): boolean => cluster.leader?.state.membership.learners.includes(id) === true;
        for (const id of "leaving" in outcome && !plan ? outcome.leaving : []) {
          context.after(between(random, 0, context.timeoutMs), () => {
            const next = { kind: "remove", id } as const;
            if (isLearner(id) && keepsQuorum(cluster, next))
              requestChange(context, { number, request: next, plan }, () => undefined);
          });
        }
      };
      if (!cluster.plan.faults.has("spaces")) return node.changeMembership(0, request, { plan }, done);
      node.changeClusterMembers(
        { request, plan, collectVoters: (report) => collectSpaceVoters(context, host, report) },
        done,
      );
    },
    () => end("lost"),
  );
  if (!wasSent) end("not sent");
}

/** Asks every node for the voters of its spaces, and reports to `requester` whatever has arrived after a random delay. */
function collectSpaceVoters(
  { cluster, random, timeoutMs }: FaultContext,
  requester: Host,
  report: (voters: SpaceVoters) => void,
): void {
  const confirmed = new Map<GroupId, readonly NodeId[]>();
  for (const host of cluster.hosts) {
    host.request((node, onResponse) => {
      onResponse();
      node.confirmSpaceVoters((voters) => voters.forEach((ids, group) => confirmed.set(group, ids)));
    });
  }
  const { node } = requester;
  const { timeline, plan } = cluster;
  timeline.after(between(random, 0, timeoutMs), () => {
    // The liveness checks expect that no change begins after the faults have ended.
    if (requester.node === node) requester.timer(() => report(timeline.now < plan.faultsMs ? confirmed : new Map()));
  });
}

/** Checks that a change reported as done is committed. */
function checkOutcome(cluster: Cluster, request: MembershipRequest, outcome: GuardedOutcome): void {
  if (outcome.kind !== "changed") return;
  checkSpacesKeepQuorum(cluster);
  check(cluster.safety.configurations.wasCommitted(outcome.after), "M1", () => {
    return `${describeRequest(request)} was reported as done, but its configuration is not committed`;
  });
  if (request.kind !== "move") return;
  const { before, after } = outcome;
  const isStored = after.servers.some(({ replicate }) => replicate === request.server.replicate);
  check(isStored && membersOf(before).join() === membersOf(after).join(), "M1", () => {
    return `${describeRequest(request)} was reported as done, but did not change only that address`;
  });
}

function describeRequest(request: MembershipRequest): string {
  if ("server" in request) return `${request.kind} n${request.server.id}`;
  return request.kind === "set" ? `set n${request.voters.join(", n")}` : `${request.kind} n${request.id}`;
}

/** Rule G5: every space that holds data keeps a quorum if all removed nodes are wiped now. */
function checkSpacesKeepQuorum({ groups, safety, up }: Cluster): void {
  const { index, membership } = safety.configurations.current;
  const { retired } = membership;
  const directory = up.find(({ node }) => node !== null && node.view(0).appliedIndex >= index)?.node?.spaces;
  for (const { group, safety: space } of groups.all) {
    if (directory === undefined || directory.wasRemoved(group) || group === 0 || space.commitIndex === 0) continue;
    const survives = isQuorum(space.configurations.current.membership, (id) => !retired.includes(id));
    check(survives, "G5", () => `group ${group} has no quorum without the removed n${retired.join(", n")}`);
  }
}

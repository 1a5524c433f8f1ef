/** Checks that, after the faults end, a leader transfers leadership on request while writes continue (rule T1). */
import { pick } from "../run/random_draws.ts";
import { type HealedCluster, leaderOf } from "./healed_cluster.ts";
import type { Host } from "../world/host.ts";
import { check } from "../run/violation.ts";

/** A slow disk may make one or two attempts fail. */
const attemptsMax = 3;
/** The time limit of an attempt, in election timeouts. The leader gives up after one, its caller after two. */
const attemptTimeouts = 4;

/** Requests a transfer to another voter of the core, if any, until an attempt succeeds. The core must have a leader. */
export function checkTransfer(healed: HealedCluster): void {
  const { cluster, healthy, membership, random } = healed;
  const { timeline, plan } = cluster;
  const voters = healthy.filter(({ id }) => membership.voters.includes(id));
  if (voters.length < 2) return;
  for (let attempts = 0; attempts < attemptsMax; attempts++) {
    const deadline = timeline.now + attemptTimeouts * plan.limits.electionTimeoutMs;
    if (!cluster.runUntil(() => leaderOf(healthy) !== null, deadline)) continue;
    const leader = leaderOf(healthy);
    const others = voters.filter((host) => host !== leader);
    if (leader !== null && tryTransfer(healed, { leader, target: pick(random, others), deadline })) return;
  }
  check(false, "T1", () => `${attemptsMax} transfers failed although nothing was wrong in the core`);
}

/** Returns whether the target became leader in the very next term. */
function tryTransfer(
  healed: HealedCluster,
  { leader, target, deadline }: { readonly leader: Host; readonly target: Host; readonly deadline: number },
): boolean {
  const { term } = leader.state;
  const seen = { ended: false, succeeded: false };
  const stopWriting = keepWriting(healed, leader);
  leader.request(
    (node, onResponse) => {
      node.transferLeader(0, target.id, (outcome) => {
        onResponse();
        seen.ended = true;
        seen.succeeded = outcome.kind === "transferred" && outcome.leader === target.id && outcome.term === term + 1;
      });
    },
    () => (seen.ended = true),
  );
  healed.cluster.runUntil(() => seen.ended, deadline);
  stopWriting();
  return seen.succeeded;
}

/** Writes to `host` repeatedly, as fast as it could respond. Returns a function that stops the writes. */
function keepWriting({ cluster, writer }: HealedCluster, host: Host): () => void {
  const { timeline, plan } = cluster;
  let isOver = false;
  const write = (): void => {
    if (isOver) return;
    writer.put(host);
    timeline.after(plan.delayMs + plan.writeMs, write);
  };
  write();
  return () => (isOver = true);
}

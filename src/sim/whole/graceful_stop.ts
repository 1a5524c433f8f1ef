/** Stops one node of a healed cluster while a write is in flight, and checks that the stop is graceful (U20). */
import type { ErrorCode } from "../../lib/errors.ts";
import { drainMs } from "../../server/drain.ts";
import { membersAmong } from "../checks/healed_cluster.ts";
import { happens, pick, streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import { makeCall, plainCall } from "./clients/caller.ts";
import { Session } from "./clients/session.ts";
import { asRoot } from "./clients/workload.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";

/** Call it once the clients have stopped. A request that is never released would delay every stop, and fill the limits. */
export async function checkIdleRouters(cluster: WholeCluster): Promise<void> {
  let busy = cluster.up;
  // Nodes make requests of their own, so each one only has to be idle once.
  // A real node closes a silent connection when its ping stays unanswered. Until then it may hold output for the client.
  for (const { process } of cluster.hosts.flatMap((host) => cluster.wholeNodeOf(host) ?? []))
    for (const connection of process.connections)
      if (connection.isSilent && connection.client.process !== process) connection.endOf(process).fail("ECONNRESET");
  const haveBeenIdle = (): boolean => {
    busy = busy.filter((host) => {
      const context = cluster.wholeNodeOf(host)?.service?.context;
      return (
        context !== undefined &&
        (!context.router.isIdle ||
          context.memory.usedBytes + context.memory.waitingCount > context.node.health.snapshotBytes)
      );
    });
    return busy.length === 0;
  };
  await cluster.eventually(
    haveBeenIdle,
    "U20",
    () => `n${busy[0]?.id} still counts a request or its memory without clients`,
  );
}

/** The last step of a run. */
export async function checkGracefulStop(cluster: WholeCluster): Promise<void> {
  const { timeline, plan, leader } = cluster;
  const { membership } = cluster.safety.configurations.current;
  const members = membersAmong(cluster.hosts, membership);
  const random = streamOf(plan.seed, "graceful stop");
  const isHealthy = members.every(
    (host) => cluster.wholeNodeOf(host)?.isStopping === false && !host.isLost && host.state.leader === leader?.id,
  );
  if (leader === null || !isHealthy || !membership.voters.every((id) => cluster.host(id).isUp)) return;
  const host = happens(random, 0.6) ? leader : pick(random, members);
  const whole = cluster.wholeNodeOf(host);
  const router = whole?.service?.context.router;
  if (whole === null || router === undefined) return;
  const session = new Session(cluster, "client of a stopping node", asRoot);
  const drawPut = plainCall("rest", "put");
  const put = (tolerates: readonly ErrorCode[] = []) =>
    makeCall(session, (draw) => [drawPut(draw)].flat().map((call) => ({ ...call, tolerates })), host);
  // A fault may have left the connection to the leader silent.
  if ((await put()) !== null) return;

  const { term } = leader.state;
  const outcome = put(["STOPPING"]);
  for (const deadline = timeline.now + 10 * plan.delayMs; router.isIdle && timeline.now < deadline;)
    await cluster.sleep(plan.delayMs / 2);
  cluster.trace.note(host.id, () => `n${host.id} is asked to stop`);
  cluster.disableRestart(host);
  const startedAt = timeline.now;
  await whole.stop();
  check(timeline.now - startedAt < drainMs, "U20", () => `the stop of n${host.id} ran into its time limit`);
  const mustHandOver = host === leader && membership.voters.length > 1;
  const hasHandedOver = cluster.up.some(({ state }) => state.term > term);
  check(!mustHandOver || hasHandedOver, "U20", () => `n${host.id} stopped without handing over its leadership`);
  // A write that arrives too late is rejected, or loses its connection. Only an error from the node has a hint.
  const error = await outcome;
  const isAbandoned = error?.applied === "unknown" && Boolean(error.hint);
  check(!isAbandoned, "U20", () => `n${host.id} abandoned a write at its stop: ${error?.message}`);
}

/**
 * A leader rejects a configuration in which no majority responds (rule M8), but it notices a failure only after an
 * election timeout. A change that a script requests right after a crash would pass that check and stop the group.
 */
import { sleep } from "../../lib/sleep.ts";
import { defaultLimits } from "../../store/groups/mod.ts";
import type { NodeId, Server } from "../../raft/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { membershipError } from "./membership_errors.ts";

/** The time after which every leader has noticed a failure, in election timeouts. */
const detectionTimeouts = defaultLimits.silenceTimeoutsMax + 0.5;
/** The share of the caller's remaining time that the check may use. */
const budgetShare = 0.8;

/**
 * Resolves once a majority of `voters` has responded, or else once the leaders can judge for themselves, because only
 * the service ports may be unreachable. Throws MEMBERSHIP_REFUSED if the caller's timeout allows neither.
 */
export async function awaitFailureDetection(call: Call, voters: readonly NodeId[]): Promise<void> {
  const { node, clock, start } = call.context;
  const servers = node.servers.filter(({ id }) => voters.includes(id));
  if (servers.length === 0) return;
  const detectionMs = detectionTimeouts * (start?.election_timeout_ms ?? defaultLimits.electionTimeoutMs);
  const budgetMs = budgetShare * remainingMs(call);
  const detectedAt = clock.now() + detectionMs;
  const unresponsiveIds = await unresponsive(call, servers, Math.min(detectionMs, budgetMs));
  if (unresponsiveIds === null) return;
  if (budgetMs < detectionMs)
    throw membershipError({ kind: "refused", reason: "quorumLost", nodes: unresponsiveIds }, node);
  await sleep(Math.max(0, detectedAt - clock.now()));
}

/** The servers that do not respond in time; null as soon as the others are a majority. */
async function unresponsive(call: Call, servers: readonly Server[], timeoutMs: number): Promise<NodeId[] | null> {
  const { node, router } = call.context;
  const unresponsiveIds = new Set(servers.map(({ id }) => id));
  const majority = Promise.withResolvers<null>();
  const probes = servers.map(async (server) => {
    if (server.id === node.id || (await router.http.statusOf(server, { timeoutMs })).value !== null)
      unresponsiveIds.delete(server.id);
    if (2 * unresponsiveIds.size < servers.length) majority.resolve(null);
  });
  return Promise.race([majority.promise, Promise.all(probes).then(() => [...unresponsiveIds])]);
}

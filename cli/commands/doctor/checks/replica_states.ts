/** Compares the states of `proa/raft` replicas. The nodes of the store compare theirs continuously, and raise an alarm. */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeReport } from "../../../../src/api/node_status.ts";
import type { HttpClient } from "../../../../src/client/http/client.ts";
import { isRecord, parseJson } from "../../../../src/lib/json.ts";
import type { StateHash } from "../../../../src/server/replica/state_access.ts";
import type { Examination } from "../examination.ts";
import { type Finding, nodesText } from "../finding.ts";

export type ReplicaHash = StateHash & { readonly id: number };

const attemptsMax = 4;
/** The pause between the two samples that show how fast the log grows. Milliseconds. */
const sampleMs = 40;
/** The time left for a response to arrive before the deadline. Milliseconds. */
const marginMs = 200;

export function isReplica(report: NodeReport): boolean {
  return report.level === undefined && report.key_count === undefined;
}

/** The hashes of as many replicas as possible at one index. Under writes, that index must still lie ahead of all of them. */
export async function hashReplicas(
  client: HttpClient,
  endpoints: ReadonlyMap<number, string>,
  deadline: number,
): Promise<readonly ReplicaHash[]> {
  const ask = async (index: number): Promise<readonly ReplicaHash[]> => {
    const timeoutMs = Math.min(60_000, Math.floor(deadline - performance.now()) - marginMs);
    if (timeoutMs < 1) return [];
    const request = {
      method: "GET",
      path: `/v1/hash?index=${index}`,
      headers: { "x-proa-timeout-ms": String(timeoutMs) },
    } as const;
    const responses = await Promise.all(
      [...endpoints].map(async ([id, endpoint]) => {
        const result = await client.ask(endpoint, request, timeoutMs + marginMs);
        const json =
          result.kind === "answered" && result.response.status === 200 ? parseJson(result.response.body) : null;
        return isRecord(json) ? [{ ...(json as unknown as StateHash), id }] : [];
      }),
    );
    return responses.flat();
  };
  const newestOf = (responses: readonly ReplicaHash[]): number => Math.max(0, ...responses.map(({ index }) => index));
  let best: readonly ReplicaHash[] = [];
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = await ask(0);
    if (first.length < 2 || best.length >= first.length) break;
    await sleep(sampleMs);
    const newest = newestOf(await ask(0));
    const target = newest + 4 * Math.max(0, newest - newestOf(first));
    const hashed = (await ask(target)).filter(({ index, hash }) => index === target && hash !== null);
    if (hashed.length > best.length) best = hashed;
  }
  return best;
}

export function replicaStateFindings({ reports, replicaHashes: hashes }: Examination): readonly Finding[] {
  const ids = reports.filter((report) => isReplica(report) && !report.removed).map(({ node_id }) => node_id);
  const groups = [...Map.groupBy(hashes, ({ hash }) => hash).values()].sort((a, b) => b.length - a.length);
  const [usual = [], second] = groups;
  const finding = { check: "replicas", here: false };
  if (second !== undefined) {
    const hasMajority = usual.length > second.length;
    const nodes = groups.slice(hasMajority ? 1 : 0).flatMap((group) => group.map(({ id }) => id));
    const parts = groups.map((group) => `${group[0]?.hash} (${nodesText(group.map(({ id }) => id))})`);
    const message =
      `the replicas have diverged: their states differ after command ${second[0]?.sequence}, ` +
      `so they run different code or apply is not deterministic: ${parts.join(", ")}`;
    const command = `deploy the same code everywhere, then proa cluster remove ${hasMajority ? nodes[0] : "ID"}, and add a replica with a new id`;
    return [{ ...finding, severity: "critical", nodes, message, command }];
  }
  const missing = ids.filter((id) => hashes.length < 2 || !hashes.some((hash) => hash.id === id));
  if (ids.length < 2 || missing.length === 0) return [];
  const message = `the state of ${nodesText(missing)} was not compared: it is too large for the timeout, lags, or is not served to this client`;
  return [{ ...finding, severity: "advice", nodes: missing, message, command: "proa doctor --timeout 60s" }];
}

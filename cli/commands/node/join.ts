/** Queries a running cluster for its identity and its members' addresses before a new node joins. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { HttpClient } from "../../../src/client/http/client.ts";
import { parseJson } from "../../../src/lib/json.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import type { Server } from "../../../src/raft/mod.ts";
import { readIdentity } from "../../../src/storage/mod.ts";
import type { NodeService } from "../../../src/store/groups/mod.ts";
import { readStateJson, writeStateFile } from "../../../src/server/state_files.ts";
import { joinMembers } from "../../../src/service/join/messages.ts";
import { readClusterKey } from "../../../src/transport/mod.ts";

export interface RunningCluster {
  readonly cluster: string;
  readonly clusterId: string;
  readonly servers: readonly Server[];
}

/** The timeout for `proa etcd`, which has no --timeout flag. Milliseconds. */
const timeoutMsDefault = 30_000;
const retryDelayMs = 200;

/**
 * The cluster at `endpoints`. If no endpoint responds and the node has joined before, uses the cluster recorded in
 * `data`, so that all nodes can start after a power cut. Throws a `ProaError`: DATA_FOREIGN for an id that was removed,
 * or for a voter that would return with an empty disk (rule P13).
 */
export async function runningCluster(
  endpoints: readonly string[],
  {
    id,
    data,
    clusterKeyFile,
    timeoutMs,
  }: {
    readonly id: number;
    readonly data: string;
    readonly clusterKeyFile?: string | undefined;
    readonly timeoutMs?: number;
  },
): Promise<RunningCluster> {
  const known = readIdentity(data);
  let status: Status;
  try {
    status = await statusOf(endpoints, clusterKeyFile, timeoutMs);
  } catch (error) {
    if (known === null || !(error instanceof ProaError)) throw error;
    return storedJoin(data) ?? { cluster: known.cluster, clusterId: known.clusterId, servers: [] };
  }
  const { cluster, cluster_id: clusterId, servers, members } = status;
  if (known === null) rejectReusedId(id, members, data);
  else if (known.clusterId !== clusterId) {
    throw new ProaError("DATA_FOREIGN", `Cannot join the cluster "${cluster}": ${data} belongs to another cluster`, {
      hint: "join the cluster that the directory belongs to, or use an empty directory",
    });
  }
  return { cluster, clusterId, servers };
}

/** The members that a node learned when it joined, if it stopped before its own log listed them. */
export function storedJoin(data: string): RunningCluster | null {
  const stored = readStateJson(
    join(data, "joining.json"),
    joinMembers.pick({ cluster: true, cluster_id: true, servers: true }),
  );
  if (stored === null || stored.cluster_id !== readIdentity(data)?.clusterId) return null;
  return { cluster: stored.cluster, clusterId: stored.cluster_id, servers: stored.servers };
}

/** Stores the members until a start finds this node in its own log. After that, the addresses would only go stale. */
export function storeJoinedServers(
  data: string,
  { cluster, clusterId, servers }: RunningCluster,
  node: NodeService,
): void {
  const path = join(data, "joining.json");
  const { voters, learners } = node.status(0).members;
  if ([...voters, ...learners].includes(node.id)) rmSync(path, { force: true });
  else writeStateFile(path, `${JSON.stringify({ cluster, cluster_id: clusterId, servers })}\n`);
}

/** The status of the first node that responds. */
export async function statusOf(
  endpoints: readonly string[],
  clusterKeyFile: string | undefined,
  timeoutMs = timeoutMsDefault,
): Promise<Status> {
  const deadline = performance.now() + timeoutMs;
  const client = new HttpClient({ endpoints, deadline, trace: () => undefined });
  const request = { method: "GET", operationName: "join the cluster" } as const;
  // Older builds have only the status route, which requires a user once users are enabled.
  const { body, endpoint } = await client.read({ ...request, path: "/api/status" }).catch(async (error: unknown) => {
    if (!(error instanceof ProaError) || error.code !== "UNAUTHORIZED") throw error;
    const headers = {
      "x-proa-cluster-key": clusterKeyFile === undefined ? "none" : readClusterKey(clusterKeyFile).fingerprint,
    };
    for (; ; await sleep(retryDelayMs)) {
      try {
        return await client.read({ ...request, path: "/v1/join/members", headers });
      } catch (failure) {
        const code = failure instanceof ProaError ? failure.code : null;
        if (code === "UNAUTHORIZED" || code === "NOT_FOUND") throw error;
        // A node has just responded, so refused connections probably mean a restart. The client does not retry those.
        if (code !== "UNREACHABLE" || performance.now() + 2 * retryDelayMs > deadline) throw failure;
      }
    }
  });
  const status = joinMembers.safeParse(parseJson(body)).data;
  const joinError = (reason: string): ProaError =>
    new ProaError("UNREACHABLE", `Cannot join the cluster: ${endpoint} ${reason}`, {
      hint: "specify service ports of running nodes with --join host:port,…",
    });
  if (status === undefined) throw joinError("is not a proa node");
  if (status.removed) throw joinError("has left the cluster, and does not know its present members");
  return status;
}

function rejectReusedId(id: number, { voters, outgoing, retired }: Status["members"], data: string): void {
  const hint = `add it under an id that was never used: proa cluster add NEW_ID host:port`;
  if (retired.includes(id)) {
    throw new ProaError(
      "DATA_FOREIGN",
      `Cannot join as node ${String(id)}: that node has left the cluster permanently`,
      {
        hint,
      },
    );
  }
  if (![...voters, ...outgoing].includes(id)) return;
  throw new ProaError(
    "DATA_FOREIGN",
    `Cannot join as node ${String(id)}: it is already a voter, but ${data} does not hold its log and vote`,
    { hint: `proa cluster remove ${String(id)}, then ${hint}` },
  );
}

type Status = ReturnType<typeof joinMembers.parse>;

/** Asks a running cluster for the id and the addresses that a new or outdated replica needs. */
import { readEndpoint } from "../../client/endpoints.ts";
import { exchange } from "../../client/http/exchange.ts";
import { parseNodeReport } from "../../client/node_status.ts";
import type { Security } from "../../client/security.ts";
import { ProaError } from "../../lib/errors.ts";
import { parseJson } from "../../lib/json.ts";
import { readIdentity } from "../../storage/mod.ts";
import type { QueryPeer } from "../peer_discovery.ts";
import type { NodeSettings } from "../settings.ts";

const limits = { headersTimeoutMs: 3000, totalTimeoutMs: 3000 };

/** A replica that has joined before also starts if no endpoint responds, so that a whole cluster can restart. */
export async function findCluster(
  endpoints: readonly string[],
  { id, data, cluster }: NodeSettings,
  security: Security,
): Promise<NodeSettings["join"]> {
  const identity = readIdentity(data);
  const failures: string[] = [];
  for (const text of endpoints) {
    const parsed = readEndpoint(text);
    if (!parsed.ok) throw new ProaError("USAGE", `Cannot join ${JSON.stringify(text)}: expected host:port`);
    const result = await exchange(parsed.endpoint, { method: "GET", path: "/api/status" }, limits, security);
    const report = result.kind === "answered" ? parseNodeReport(result.response.body) : null;
    if (report === null) {
      failures.push(
        `${text}: ${result.kind === "failed" ? (result.rejection?.message ?? result.reason) : `HTTP ${result.response.status}`}`,
      );
      continue;
    }
    if (report.cluster !== cluster || (identity !== null && identity.clusterId !== report.cluster_id))
      throw new ProaError(
        "DATA_FOREIGN",
        `Cannot join ${text}: it belongs to another cluster, named ${report.cluster}`,
      );
    if (identity === null && report.members.voters.includes(id))
      throw new ProaError("DATA_FOREIGN", `Cannot join as replica ${id}: it is already a voter, but ${data} is empty`, {
        hint: "remove that member and join with a new id",
      });
    const servers = report.servers.flatMap(({ replicate, ...server }) =>
      replicate === undefined ? [] : [{ ...server, replicate }],
    );
    return { clusterId: report.cluster_id, servers };
  }
  if (identity !== null) return { clusterId: identity.clusterId, servers: [] };
  throw new ProaError("UNREACHABLE", `Cannot join the cluster: ${failures.join("; ")}`, { tried: failures });
}

export function queryReplica(security: Security): QueryPeer {
  return async ({ service }, timeoutMs) => {
    const timeouts = { headersTimeoutMs: timeoutMs, totalTimeoutMs: timeoutMs };
    const result = await exchange(service, { method: "GET", path: "/api/status" }, timeouts, security);
    return result.kind === "answered" ? parseJson(result.response.body) : null;
  };
}

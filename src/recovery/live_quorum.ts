/** Keeps a recovery from splitting a cluster that still works. Sends no credentials: every response names its node. */
import { spareVoters } from "../api/cluster_view.ts";
import { clusterReportIn } from "../client/cluster_choice.ts";
import { probe } from "../client/http/exchange.ts";
import { nullIfFailed, proa, ProaError, unlessFailed } from "../lib/errors.ts";
import { type ClusterIdentity, isSameCluster } from "../lib/messages/connected_command.ts";
import { nodesWith } from "../lib/messages/phrases.ts";
import type { NodeId } from "../raft/mod.ts";
import { readStartRecord } from "../server/start_record.ts";
import { recordedLineage } from "../service/cluster/lineage.ts";
import { isEtcdMemberDirectory } from "../storage/mod.ts";
import type { Survivor } from "./survivor.ts";

/** Each recovery waits this long for a host that is switched off. Milliseconds. */
const probeTimeoutMs = 2000;

/**
 * Throws PRECONDITION_FAILED while a quorum of the voters in the survivor's log responds. If the survivor's own node responds, the locked
 * `directory` is only a copy, and its recovery takes no member from that cluster.
 */
export async function rejectLiveQuorum(survivor: Survivor, directory: string, data: string): Promise<void> {
  const { identity, membership, store } = survivor;
  const cluster = { cluster_id: identity.clusterId, lineage: recordedLineage(store.records) };
  const responses = await Promise.all(addressesOf(survivor, directory).map((address) => nodeAt(address, cluster)));
  const ids = [...new Set(responses.filter((id) => id !== null))].sort((a, b) => a - b);
  if (ids.includes(identity.nodeId) || spareVoters(membership, ids) < 0) return;
  const reason = `its cluster still has a quorum, and ${nodesWith(ids, "responds", "respond")}`;
  throw new ProaError("PRECONDITION_FAILED", `Cannot recover ${data}: ${reason}`, {
    hint: [
      `nothing was changed. Start node ${identity.nodeId} again, after `,
      proa`node repair --data ${data}`,
      " if its data is corrupt. To give up the running cluster and its newer writes, stop its nodes first. " +
        `To rehearse, recover a copy of the directory while node ${identity.nodeId} runs`,
    ],
  });
}

/** A member of `proa etcd` may have only its peer port. The last start may have known other addresses than the log. */
function addressesOf({ membership: { servers } }: Survivor, directory: string): readonly string[] {
  const port = isEtcdMemberDirectory(directory) ? "replicate" : "service";
  const recorded = unlessFailed(() => readStartRecord(directory))?.peers ?? [];
  return [...new Set([...servers.map((server) => server[port]), ...recorded])];
}

/** Null unless a node of `cluster` responds. A client port with TLS responds to plain HTTP too. */
async function nodeAt(address: string, cluster: ClusterIdentity): Promise<NodeId | null> {
  const response = await probe(address, "GET /livez", probeTimeoutMs).catch(nullIfFailed);
  const found = response && clusterReportIn(response.headers);
  if (response === null || found === null || !isSameCluster(found, cluster)) return null;
  return Number(response.headers.get("x-proa-node"));
}

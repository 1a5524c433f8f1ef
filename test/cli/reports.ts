/** What nodes of a cluster of three say about themselves, for tests. */
import { assessHealth, type Survey } from "../../src/api/cluster_view.ts";
import type { NodeReport, PeerReport } from "../../src/api/node_status.ts";
import type { Examination } from "../../src/doctor/examination.ts";

export const servers = [1, 2, 3].map((id) => ({ id, service: `127.0.0.1:500${id}` }));

/** A node's report; what is left out is that of a healthy cluster whose last index is 1042. */
export function report(
  node: { readonly id: number; readonly role: string; readonly term: number; readonly leader: number | null },
  more: Partial<NodeReport> = {},
): NodeReport {
  return {
    cluster_id: "0123456789abcdef0123456789abcdef",
    cluster: "demo",
    node_id: node.id,
    version: "0.1.0",
    role: node.role,
    term: node.term,
    leader: node.leader,
    last_index: 1042,
    applied_index: 1042,
    members: { voters: [1, 2, 3], outgoing: [], learners: [] },
    servers,
    transport: { kind: "tcp", key: null },
    peers: [],
    ...more,
  };
}

/** What a leader says about a follower that has everything. */
export function peer(id: number, more: Partial<PeerReport> = {}): PeerReport {
  return { id, match: 1042, lag: 0, rtt_ms: 0.3, state: "replicate", active: true, silent_ms: 0, ...more };
}

/** What the doctor of root knows after `survey`, if the nodes report nothing but `more`. */
export function examinationOf(survey: Survey, more: object = {}): Examination {
  return {
    ...survey,
    ...assessHealth(survey),
    ...{ machines: new Map(), roundTrips: new Map(), lagging: [], spaces: [], replicaHashes: [] },
    ...{
      hasUsers: true,
      user: "root",
      isRoot: true,
      here: null,
      ownCertificate: null,
      isDemo: false,
      isManaged: false,
    },
    ...more,
  };
}

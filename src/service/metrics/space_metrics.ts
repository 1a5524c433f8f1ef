/** The metrics of one space: its leader, log, requests, peers and stored data. Each has the label `space`. */
import { type Metric, type Readings, type ReplicaReadings, type SpaceReadings } from "./metric.ts";
import type { Sample } from "./sample.ts";
import { toleratedFailures } from "../../api/cluster_view.ts";
import { snakeCase } from "../../lib/text/snake_case.ts";

const leadership: readonly Metric<ReplicaReadings>[] = [
  inEverySpace({
    name: "proa_has_leader",
    type: "gauge",
    help: "1 if the node knows a leader, otherwise 0",
    read: ({ status }) => Number(status.leader !== null),
  }),
  inEverySpace({
    name: "proa_is_leader",
    type: "gauge",
    help: "1 if the node is the leader, otherwise 0",
    read: ({ status }) => Number(status.role === "leader"),
  }),
  inEverySpace({
    name: "proa_leader_changes_total",
    type: "counter",
    help: "Leader changes seen by the node, including the first election",
    read: ({ node }) => node.counted.leaderChanges,
  }),
  {
    name: "proa_term",
    type: "gauge",
    help: "The term of the node",
    read: ({ status }) => status.term,
  },
  inEverySpace({
    name: "proa_voters",
    type: "gauge",
    help: "Voting members known to the node",
    read: ({ status }) => status.members.voters.length,
  }),
  inEverySpace({
    name: "proa_failures_tolerated",
    type: "gauge",
    help: "Leader only: how many more voters can fail before quorum is lost",
    read: ({ status }) => toleratedFailures(status),
  }),
];

const log: readonly Metric<ReplicaReadings>[] = [
  {
    name: "proa_commit_index",
    type: "gauge",
    help: "The last log entry that the node knows to be committed",
    read: ({ status }) => status.commit_index,
  },
  inEverySpace({
    name: "proa_applied_index",
    type: "gauge",
    help: "The last log entry that the node has applied",
    read: ({ status }) => status.applied_index,
  }),
  {
    name: "proa_snapshot_index",
    type: "gauge",
    help: "The last log entry that the newest snapshot covers",
    read: ({ status }) => status.snapshot_index,
  },
  {
    name: "proa_commit_duration_seconds",
    type: "histogram",
    help: "Leader only: latency from proposing an entry until a majority has it on disk",
    read: ({ node }) => node.counted.commits,
  },
  {
    name: "proa_apply_duration_seconds",
    type: "histogram",
    help: "Time spent applying committed entries in one event loop iteration",
    read: ({ node }) => node.counted.applies,
  },
];

const writes: readonly Metric<ReplicaReadings>[] = [
  inEverySpace({
    name: "proa_proposals_pending",
    type: "gauge",
    help: "Leader only: client commands waiting to be committed and applied",
    read: ({ node }) => node.load.pendingWrites,
  }),
  {
    name: "proa_proposals_failed_total",
    type: "counter",
    help: "Write requests that the node rejected or could not confirm as the leader",
    labels: ["reason"],
    read: ({ node }) =>
      Object.entries(node.counted.failedWrites).map(([reason, value]) => ({
        labels: { reason: snakeCase(reason) },
        value,
      })),
  },
];

const requests: readonly Metric[] = [
  {
    name: "proa_http_requests_total",
    type: "counter",
    help: "Completed HTTP requests by route, method and status code",
    labels: ["route", "method", "code"],
    read: ({ requests }) => requests.httpSamples,
  },
  {
    name: "proa_rpc_requests_total",
    type: "counter",
    help: "Completed /rpc requests by outcome. Each request is a batch of commands or queries",
    labels: ["kind", "outcome"],
    read: ({ requests }) => requests.rpcSamples,
  },
  {
    name: "proa_etcd_requests_total",
    type: "counter",
    help: "Calls and streams of the etcd API that ended, by method and gRPC status code",
    labels: ["method", "code"],
    read: ({ requests }) => requests.etcdSamples,
  },
];

const peers: readonly Metric<ReplicaReadings>[] = [
  {
    name: "proa_peer_active",
    type: "gauge",
    help: "Leader only: 1 if the peer responded within the last election timeout, otherwise 0",
    labels: ["peer"],
    read: ofFollowers(({ active }) => Number(active)),
  },
  {
    name: "proa_peer_lag_entries",
    type: "gauge",
    help: "Leader only: log entries that the peer has not acknowledged",
    labels: ["peer"],
    read: ofFollowers(({ lag }) => lag),
  },
  {
    name: "proa_peer_round_trip_seconds",
    type: "gauge",
    help: "Leader only: round-trip time of the latest heartbeat",
    labels: ["peer"],
    read: ofFollowers(({ rtt_ms }) => (rtt_ms === null ? null : rtt_ms / 1000)),
  },
  {
    name: "proa_peer_appends_in_flight",
    type: "gauge",
    help: "Leader only: unacknowledged AppendEntries messages",
    labels: ["peer"],
    read: ({ node }) =>
      node.peers.flatMap(({ id, appendsInFlight: value }) => (value === null ? [] : [{ labels: { peer: id }, value }])),
  },
];

const store: readonly Metric[] = [
  inEverySpace({
    name: "proa_revision",
    type: "gauge",
    help: "The revision of the store",
    read: ({ status }) => status.revision,
  }),
  inEverySpace({
    name: "proa_keys",
    type: "gauge",
    help: "Number of keys",
    read: ({ status }) => status.key_count,
  }),
  inEverySpace({
    name: "proa_data_bytes",
    type: "gauge",
    help: "Size of the current keys and values, which the quota limits",
    read: ({ node }) => node.memory.quota,
  }),
  {
    name: "proa_quota_bytes",
    type: "gauge",
    help: "Quota of the space; absent if it has none",
    read: () => null,
    readOther: ({ quota }) => (quota === 0 ? null : quota),
  },
  inEverySpace({
    name: "proa_leases",
    type: "gauge",
    help: "Number of leases",
    read: ({ node }) => node.load.leases,
  }),
  {
    name: "proa_watchers",
    type: "gauge",
    help: "Open watches on the node",
    read: ({ watchers }) => watchers,
  },
  {
    name: "proa_values_memory_bytes",
    type: "gauge",
    help: "Memory that holds values, including the cache",
    read: ({ node }) => node.memory.values,
  },
  {
    name: "proa_history_memory_bytes",
    type: "gauge",
    help: "Memory that a compaction of the whole history would free, besides the cache",
    read: ({ node }) => node.memory.pinnedHistory,
  },
  {
    name: "proa_responses_memory_bytes",
    type: "gauge",
    help: "Memory for the responses that are stored for retries",
    read: ({ node }) => node.memory.responses,
  },
  {
    name: "proa_log_memory_bytes",
    type: "gauge",
    help: "Memory that holds the newest entries of the log",
    read: ({ node }) => node.memory.log,
  },
];

/** The metrics of any Raft group. */
export const groupMetrics = [...leadership, ...log, ...writes, ...peers];

export const spaceMetrics: readonly Metric[] = [...leadership, ...log, ...writes, ...requests, ...peers, ...store];

/** A metric that the other spaces have too. */
function inEverySpace<Source>(
  metric: Omit<Metric<Source>, "read"> & { readonly read: (readings: Source | SpaceReadings) => number | null },
): Metric<Source> {
  return { ...metric, readOther: metric.read };
}

function ofFollowers(
  valueOf: (peer: Readings["status"]["peers"][number]) => number | null,
): Metric<ReplicaReadings>["read"] {
  return ({ status }): readonly Sample[] =>
    status.peers.flatMap((peer) => {
      const value = valueOf(peer);
      return value === null ? [] : [{ labels: { peer: peer.id }, value }];
    });
}

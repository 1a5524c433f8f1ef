/** The metrics of a node as a whole: its connections to peers, its disk, its process and its build. */
import { internalErrorCounts } from "../../net/http/failure_boundary.ts";
import type { DataStats, ProcessStats } from "../../runtime/host_statistics.ts";
import type { Metric, ReplicaReadings } from "./metric.ts";
import { lostLineCounts } from "../../runtime/line_queue.ts";

const transport: readonly Metric[] = [
  {
    name: "proa_transport_sent_bytes_total",
    type: "counter",
    help: "Bytes sent to peers",
    read: ({ status }) => status.transport.bytesSent,
  },
  {
    name: "proa_transport_received_bytes_total",
    type: "counter",
    help: "Bytes received from peers",
    read: ({ status }) => status.transport.bytesReceived,
  },
  {
    name: "proa_transport_queue_bytes",
    type: "gauge",
    help: "Bytes queued for the peer",
    labels: ["peer"],
    read: ({ node }) => node.peers.map(({ id, queuedBytes: value }) => ({ labels: { peer: id }, value })),
  },
  {
    name: "proa_transport_messages_dropped_total",
    type: "counter",
    help: "Messages dropped because the peer was unreachable or its queue was full",
    read: ({ status }) => status.transport.messagesDropped,
  },
  {
    name: "proa_transport_frames_refused_total",
    type: "counter",
    help: "Frames rejected at the peer port: malformed (corrupt), or from another cluster, key or protocol (foreign)",
    labels: ["reason"],
    read: ({ status }) => [
      { labels: { reason: "corrupt" }, value: status.transport.framesCorrupt },
      { labels: { reason: "foreign" }, value: status.transport.framesForeign },
    ],
  },
  {
    name: "proa_internal_errors_total",
    type: "counter",
    help: "Unexpected exceptions that failed one connection, request or certificate reload. Each is a bug",
    labels: ["scope"],
    read: () => Object.entries(internalErrorCounts).map(([scope, value]) => ({ labels: { scope }, value })),
  },
  {
    name: "proa_log_lines_lost_total",
    type: "counter",
    help: "Lines of the node's log or the audit log that were dropped because their reader stalled or a write failed",
    labels: ["log"],
    read: () => Object.entries(lostLineCounts).map(([log, value]) => ({ labels: { log }, value })),
  },
];

export const fsyncDuration: Metric<ReplicaReadings> = {
  name: "proa_fsync_duration_seconds",
  type: "histogram",
  help: "Time to commit one transaction to the log on disk, with its fsync",
  read: ({ node }) => node.syncs,
};

const disk: readonly Metric[] = [
  fsyncDuration,
  {
    name: "proa_backup_age_seconds",
    type: "gauge",
    help: "Age of the last complete scheduled backup; before the first, the time since backups were scheduled",
    read: ({ backup }) => (typeof backup?.age_ms === "number" ? backup.age_ms / 1000 : null),
  },
  {
    name: "proa_backup_interval_seconds",
    type: "gauge",
    help: "The setting backup_interval; absent if no backups are scheduled",
    read: ({ backup }) => (typeof backup?.interval_ms === "number" ? backup.interval_ms / 1000 : null),
  },
  {
    name: "proa_log_size_bytes",
    type: "gauge",
    help: "Size of the data directory without snapshots and segments",
    read: ofData(({ log }) => log),
  },
  {
    name: "proa_snapshots_size_bytes",
    type: "gauge",
    help: "Size of the snapshots in the data directory",
    read: ofData(({ snapshots }) => snapshots),
  },
  {
    name: "proa_disk_available_bytes",
    type: "gauge",
    help: "Free space on the file system of the data directory",
    read: ofData(({ available }) => available),
  },
  {
    name: "proa_disk_size_bytes",
    type: "gauge",
    help: "The size of the file system of the data directory",
    read: ofData(({ size }) => size),
  },
];

const storage = (
  [
    ["proa_pinned_memory_bytes", "pinned_bytes", "Memory for keys, small values and indexes, which cannot be evicted"],
    ["proa_pinned_memory_limit_bytes", "pinned_limit_bytes", "The pinned memory at which NOMEMORY is raised"],
    ["proa_cache_bytes", "cache_bytes", "Large values in the cache"],
    ["proa_cache_limit_bytes", "cache_limit_bytes", "The current limit of the cache"],
    ["proa_cache_hits_total", "cache_hits", "Gets of a large value from the cache"],
    ["proa_cache_misses_total", "cache_misses", "Large values that requests read from disk"],
    ["proa_segments_size_bytes", "segment_bytes", "Size of the segments"],
    ["proa_segments_garbage_bytes", "garbage_bytes", "The part of the segments that holds no value"],
  ] as const
).map(([name, field, help]): Metric => {
  const type = name.endsWith("_total") ? "counter" : "gauge";
  return { name, type, help, read: (readings) => readings.storage?.[field] ?? null };
});

const work: readonly Metric[] = [
  {
    name: "proa_open_memory_bytes",
    type: "gauge",
    help: "The memory that is counted for open connections, streams and watches",
    read: ({ work }) => work?.holdings.bytes ?? null,
  },
  {
    name: "proa_open_memory_limit_bytes",
    type: "gauge",
    help: "The memory that the data leaves for connections, streams and watches, without the reserves",
    read({ work }) {
      const bytes = work?.holdings.limits.sharedBytesMax ?? Infinity;
      return bytes === Infinity ? null : Math.floor(bytes);
    },
  },
  {
    name: "proa_open_refusals_total",
    type: "counter",
    help: "Connections, streams and watches that were refused for lack of memory",
    read: ({ work }) => work?.holdings.refusals ?? null,
  },
  {
    name: "proa_work_memory_bytes",
    type: "gauge",
    help: "The part of the memory budget that requests, responses and watch events hold",
    read: ({ work }) => work?.usedBytes ?? null,
  },
  {
    name: "proa_work_memory_limit_bytes",
    type: "gauge",
    help: "The memory budget for work in flight",
    read: ({ work }) => (work === undefined ? null : Math.floor(work.bytesMax)),
  },
  {
    name: "proa_work_output_bytes",
    type: "gauge",
    help: "The part of the memory budget that waits for clients to read",
    read: ({ work }) => work?.outputBytes ?? null,
  },
  {
    name: "proa_work_waiting",
    type: "gauge",
    help: "Calls and streams that wait for the memory budget",
    read: ({ work }) => work?.waitingCount ?? null,
  },
  {
    name: "proa_work_waits_total",
    type: "counter",
    help: "Waits for the memory budget",
    read: ({ work }) => work?.counts.waits ?? null,
  },
  {
    name: "proa_work_waits_abandoned_total",
    type: "counter",
    help: "Waits for the memory budget that a timeout or the client has ended",
    read: ({ work }) => work?.counts.abandoned ?? null,
  },
  {
    name: "proa_work_wait_seconds_total",
    type: "counter",
    help: "Time spent in the waits for the memory budget that have ended",
    read: ({ work }) => (work === undefined ? null : work.counts.waitedMs / 1000),
  },
];

/** The standard process metrics of Prometheus exporters. */
const processes: readonly Metric[] = [
  {
    name: "process_cpu_seconds_total",
    type: "counter",
    help: "User and system time of all threads",
    read: ofProcess(({ cpuSeconds }) => cpuSeconds),
  },
  {
    name: "process_resident_memory_bytes",
    type: "gauge",
    help: "Resident memory size",
    read: ofProcess(({ residentBytes }) => residentBytes),
  },
  {
    name: "process_virtual_memory_bytes",
    type: "gauge",
    help: "Virtual memory size, on Linux",
    read: ofProcess(({ virtualBytes }) => virtualBytes),
  },
  {
    name: "process_open_fds",
    type: "gauge",
    help: "Open file descriptors",
    read: ofProcess(({ openDescriptors }) => openDescriptors),
  },
  {
    name: "process_max_fds",
    type: "gauge",
    help: "Maximum number of open file descriptors",
    read: ofProcess(({ descriptorsMax }) => descriptorsMax),
  },
  {
    name: "process_start_time_seconds",
    type: "gauge",
    help: "Unix time at which the process started",
    read: ofProcess(({ startedAt }) => startedAt),
  },
];

const certificates: readonly Metric[] = [
  {
    name: "proa_certificate_expiry_time_seconds",
    type: "gauge",
    help: "Unix time at which the node certificate or its last CA expires",
    labels: ["kind"],
    read: ({ certificates: used = [] }) =>
      [...Map.groupBy(used, ({ kind }) => kind)].map(([kind, all]) => ({
        labels: { kind },
        value: Math.max(...all.map(({ until }) => until.getTime())) / 1000,
      })),
  },
  {
    // It has no labels, because every user may read metrics, and only root may list the users.
    name: "proa_client_certificate_expiry_time_seconds",
    type: "gauge",
    help: "Unix time at which the first listed client certificate without a successor expires; one that renews itself counts once it is overdue; absent if there is none",
    read: ({ clientCertificateExpiresAt: at }) => (at === undefined ? null : at / 1000),
  },
];

const build: readonly Metric[] = [
  {
    name: "proa_build_info",
    type: "gauge",
    help: "Always 1; the labels give the versions of proa and its runtime",
    labels: ["version", "runtime"],
    read: ({ status, process }) => [{ labels: { version: status.version, runtime: process?.runtime ?? "" }, value: 1 }],
  },
  {
    name: "proa_node_info",
    type: "gauge",
    help: "Always 1; the labels identify the node and the cluster",
    labels: ["cluster", "node"],
    read: ({ status }) => [{ labels: { cluster: status.cluster, node: status.node_id }, value: 1 }],
  },
];

export const nodeMetrics: readonly Metric[] = [
  ...transport,
  ...disk,
  ...storage,
  ...work,
  ...certificates,
  ...processes,
  ...build,
];

function ofData(valueOf: (stats: DataStats) => number): Metric["read"] {
  return ({ data }) => (data === null ? null : valueOf(data));
}

function ofProcess(valueOf: (stats: ProcessStats) => number | null): Metric["read"] {
  return ({ process }) => (process === null ? null : valueOf(process));
}

/** The ways in which the product helps `proa sim` to reach its rare branches. None acts outside a run. */

/** The rare branches. The simulator reports those that its runs have not reached. */
export const markNames = [
  "access: key attached to a foreign lease",
  "backup: space fetched from its host",
  "backup: space missing",
  "batch: gets read in pieces",
  "client: apply adopts a hotfix",
  "client: apply refuses a hotfix",
  "client: apply starts again",
  "client: atomic undo refused",
  "client: cluster was restored",
  "client: copy loaded again",
  "client: frame split",
  "client: leader read again",
  "client: lease lost",
  "client: lock queue joined again",
  "client: lock waiter without a poll",
  "client: reads sent again",
  "client: session renewed",
  "client: undo skips a key",
  "client: watch ahead of its node",
  "coalescer: batch of several callers",
  "coalescer: batch split",
  "coalescer: policy changed while a batch waited",
  "etcd: compaction waits for a write's response",
  "etcd: condition holds again after a conflict",
  "etcd: contender waits at the gate",
  "etcd: events queued for a slow client",
  "etcd: key of a failed call deleted later",
  "etcd: lease of a waiter ended",
  "etcd: node of a waiter is unavailable",
  "etcd: progress waits for the change feed",
  "etcd: range read after its transaction",
  "etcd: range restarted after a compaction",
  "etcd: remote changes wait for a newer policy",
  "etcd: renewal repeated",
  "etcd: revision sent in parts",
  "etcd: transaction evaluated again",
  "etcd: write of a contender repeated",
  "floor: beside a deposed leader",
  "floor: from the report of a peer",
  "floor: node waits",
  "floor: from a loss in another space",
  "floor: of a kept log",
  "floor: of a space's only voter",
  "floor: power fails while missing spaces are found",
  "floor: of the second voter's copy",
  "history: changes found by key",
  "lease: expiry proposed again",
  "lease: renewal overtakes its expiry",
  "lease: restored from a snapshot",
  "level: exit beside an older member",
  "level: floor reached without a member",
  "loss: a learner leads",
  "loss: another log is kept",
  "loss: writes are given up",
  "memory: work waits for the budget",
  "request id: expired",
  "request id: reused for another request",
  "request id: stored response returned",
  "router: forwarded request lost",
  "router: request pending at a stop",
  "router: request waits for a newer policy",
  "router: second host tried",
  "router: too many hops",
  "router: write waits for the keys of a lease",
  "router: write waits for values from disk",
  "rpc: bundle of forwarded requests",
  "repair: entry from a peer",
  "repair: entry waits for a peer",
  "repair: snapshot requested",
  "repair: value from a peer",
  "repair: value from memory",
  "scrub: repair in a later space",
  "segments: deletion waits for a reader",
  "segments: load of buffered bytes",
  "segments: power fails after a snapshot",
  "segments: segment emptied during a snapshot",
  "store: entry applied in slices",
  "store: entry waits for the disk",
  "store: extent reused during a load",
  "store: no room for the order of a queue",
  "store: queue ordered in slices",
  "store: queue read before a deletion",
  "store: queue updated from the history",
  "store: segment reclaimed",
  "store: value dropped while it is copied",
  "watch: changes delivered before a compaction",
  "watch: changes found by key",
  "watch: large revision retained",
  "watch: revision larger than a page",
  "watch: starts at the compacted revision",
  "watch: idle poll continues",
  "watch: turn confirmed by the leader",
  "watch: waits for a newer policy",
  "write: authorized under an outdated policy",
  "write: entry replaced by another leader",
  "write: entry skipped by a snapshot",
  "write: pending when its node leads again",
] as const;

export type MarkName = (typeof markNames)[number];

/** Only the simulator changes this. */
export const simulation: {
  onMark: ((name: MarkName) => void) | null;
  pageSizeMax: number;
  /** Lowers the number of keys that a node orders by creation, so that contenders read a short queue as a whole. */
  orderedKeysMax: number;
} = {
  onMark: null,
  pageSizeMax: Infinity,
  orderedKeysMax: Infinity,
};

export function mark(name: MarkName): void {
  simulation.onMark?.(name);
}

/** The size of a page, batch or buffer that must not affect any result. Some runs lower it, so that a few keys fill it. */
export function pageSize(usual: number): number {
  return Math.min(usual, simulation.pageSizeMax);
}

/** Every limit of the service port, with its unit and its reason. */
import { receivingBytesMaxFor } from "../net/http/limits.ts";
import { rangeResponseBytesMax as rangePageBytesMax } from "../wire/mod.ts";

export interface ServiceLimits {
  /** The memory that the process must stay under. */
  readonly memoryLimitBytes: number;
  /** The budget for all work in flight: requests, responses, and the copies in between. Bytes. */
  readonly workBytesMax: number;
  /** The responses to one read of several queries, which are in memory together. Bytes. */
  readonly readBytesMax: number;
  /** The default time that a request waits for a leader and a quorum. It covers a few elections. Milliseconds. */
  readonly timeoutMsDefault: number;
  /** The longest wait that a request may ask for, so that no client parks requests here. Milliseconds. */
  readonly timeoutMsMax: number;
  /** The longest value of a put, in bytes. All nodes must agree. */
  readonly valueBytesMax: number;
  /** The largest JSON body, far above the few fields that one holds. Bytes. */
  readonly jsonBytesMax: number;
  /** The largest body of a batch of operations: the size of a binary protocol message, in base64. Bytes. */
  readonly batchBytesMax: number;
  /** The same for a transaction that is marked as large. Bytes. */
  readonly largeTxnBytesMax: number;
  /** The keys and values in the response to a batch, as JSON. Bytes. */
  readonly batchResponseBytesMax: number;
  /** The keys and values in an etcd response that is assembled in memory. Bytes. */
  readonly rangeResponseBytesMax: number;
  /** The part of the budget for input that is being received, over all protocols. Bytes. */
  readonly receivingBytesMax: number;
  /** The largest WebSocket message: a batch must fit into one log entry. Bytes. */
  readonly messageBytesMax: number;
  /** Queries in one message, and operations in one batch: each may be answered with a value of the largest size. */
  readonly queriesMax: number;
  /** The unread output at which a connection is closed as too slow. Bytes. */
  readonly unreadBytesMax: number;
  /** The limit on requests that wait for a leader, or that were forwarded and wait for a response. */
  readonly heldRequestsMax: number;
  /** The same in bytes of commands and queries. */
  readonly heldBytesMax: number;
  /** Waiting polls per space, and watches per etcd port. The memory limit may allow fewer. */
  readonly watchersMax: number;
  /** The limit on concurrent event streams. Every new event is written to each stream. */
  readonly eventStreamsMax: number;
  /**
   * The limit on concurrent snapshot downloads. Each retains the old versions of changed keys, up to a second copy of
   * the store.
   */
  readonly snapshotsMax: number;
  /** How long a client may read nothing of a snapshot before it is disconnected. Milliseconds. */
  readonly snapshotPauseMsMax: number;
  /** How long a backup waits for the next bytes of a space, or for its target. Milliseconds. */
  readonly backupStallMsMax: number;
  /** How much of a snapshot is encoded at a time, so that other requests are not delayed. Bytes. */
  readonly snapshotSliceBytes: number;
  /** How often a request may be forwarded: once to a leader, once more if that has just lost leadership. */
  readonly hopsMax: number;
  /** How often held requests are tried although no change was announced. Milliseconds. */
  readonly retryMs: number;
}

export const defaultServiceLimits: ServiceLimits = {
  memoryLimitBytes: Infinity,
  workBytesMax: 1024 * 1024 * 1024,
  readBytesMax: 64 * 1024 * 1024,
  timeoutMsDefault: 5000,
  timeoutMsMax: 60_000,
  valueBytesMax: 1024 * 1024,
  jsonBytesMax: 64 * 1024,
  batchBytesMax: 6 * 1024 * 1024,
  largeTxnBytesMax: 12 * 1024 * 1024,
  batchResponseBytesMax: 32 * 1024 * 1024,
  rangeResponseBytesMax: 512 * 1024 * 1024,
  receivingBytesMax: receivingBytesMaxFor(Infinity),
  messageBytesMax: 4 * 1024 * 1024,
  queriesMax: 1024,
  unreadBytesMax: 32 * 1024 * 1024,
  heldRequestsMax: 20_000,
  heldBytesMax: 64 * 1024 * 1024,
  watchersMax: 200_000,
  eventStreamsMax: 100,
  snapshotsMax: 4,
  snapshotPauseMsMax: 60_000,
  backupStallMsMax: 60_000,
  snapshotSliceBytes: 128 * 1024,
  hopsMax: 2,
  retryMs: 100,
};

/** What a busy node takes for the runtime and its code, which is much of a small limit. */
export const runtimeBytes = 128 * 1024 * 1024;

/** The default limits, lowered to fit a memory limit. Building a response takes several times its size. */
export function serviceLimitsFor(memoryLimitBytes: number): ServiceLimits {
  const { workBytesMax, readBytesMax, rangeResponseBytesMax, heldBytesMax } = defaultServiceLimits;
  const { batchBytesMax, largeTxnBytesMax } = defaultServiceLimits;
  return {
    ...defaultServiceLimits,
    memoryLimitBytes,
    workBytesMax: Math.min(workBytesMax, Math.max(memoryLimitBytes / 8, (memoryLimitBytes - runtimeBytes) / 4)),
    readBytesMax: Math.min(readBytesMax, memoryLimitBytes / 16),
    heldBytesMax: Math.min(heldBytesMax, Math.max(16 * 1024 * 1024, memoryLimitBytes / 8)),
    rangeResponseBytesMax: Math.min(rangeResponseBytesMax, memoryLimitBytes / 32),
    receivingBytesMax: receivingBytesMaxFor(memoryLimitBytes),
    largeTxnBytesMax: Math.min(largeTxnBytesMax, Math.max(batchBytesMax, Math.floor(memoryLimitBytes / 32))),
  };
}

/** Bytes. */
interface PieceSizes {
  /** A page that this node reads for a longer response. */
  readonly page: number;
  /** A response that is assembled at once. */
  readonly assembled: number;
  /** The values of a batch's gets that are read at once. */
  readonly gets: number;
}

export function pieceSizesOf({ workBytesMax, readBytesMax }: ServiceLimits): PieceSizes {
  return {
    page: Math.min(rangePageBytesMax, workBytesMax / 64),
    assembled: workBytesMax / 64,
    gets: Math.min(readBytesMax / 2, workBytesMax / 16),
  };
}

/**
 * How long the node waits for a result when a client waits `timeoutMs`. The margin is 10%, at most 250 ms, so that the
 * response arrives before the client gives up, even on a busy machine. Each forwarding hop subtracts its own margin.
 */
export function nodeTimeoutMs(timeoutMs: number): number {
  return timeoutMs - Math.min(250, timeoutMs / 10);
}

/** Every limit of the service port, with its unit and its reason. */

export interface ServiceLimits {
  /** The memory that the process must stay under. */
  readonly memoryLimitBytes: number;
  /** How long a request waits for a leader and a quorum unless it says otherwise: a few elections. Milliseconds. */
  readonly timeoutMsDefault: number;
  /** The longest wait that a request may ask for, so that no client parks requests here. Milliseconds. */
  readonly timeoutMsMax: number;
  /** The longest value of a put, in bytes. All nodes must agree. */
  readonly valueBytesMax: number;
  /** The largest JSON body, far above the few fields that one holds. Bytes. */
  readonly jsonBytesMax: number;
  /** The largest body of a batch of operations: what fits into a message of the binary protocol, in base64. Bytes. */
  readonly batchBytesMax: number;
  /** The keys and values in the response to a batch, as JSON. Bytes. */
  readonly batchResponseBytesMax: number;
  /** The keys and values in an etcd response that is assembled in memory. Bytes. */
  readonly rangeResponseBytesMax: number;
  /** Request bodies that are being received, together: what slow or many uploads can hold in memory. Bytes. */
  readonly receivingBytesMax: number;
  /** The largest WebSocket message: a batch must fit into one log entry. Bytes. */
  readonly messageBytesMax: number;
  /** Queries in one message, and operations in one batch: each may be answered with a value of the largest size. */
  readonly queriesMax: number;
  /** What a connection may leave unread before it is closed as too slow. Bytes. */
  readonly unreadBytesMax: number;
  /** Requests kept here: there is no leader, or they were forwarded and are not answered yet. */
  readonly heldRequestsMax: number;
  /** The same in bytes of commands and queries. */
  readonly heldBytesMax: number;
  /** Waiting polls per space, and watches per etcd port. An idle watch costs only memory. */
  readonly watchersMax: number;
  /** Clients that may follow the events of this node at once: each has every new event written for it. */
  readonly eventStreamsMax: number;
  /** Snapshots that may be sent at once: each keeps the old versions of what changes meanwhile, up to a second copy of the store. */
  readonly snapshotsMax: number;
  /** How long a client may read nothing of a snapshot before it is disconnected. Milliseconds. */
  readonly snapshotPauseMsMax: number;
  /** How much of a snapshot is encoded at a time, so that other requests are not delayed. Bytes. */
  readonly snapshotSliceBytes: number;
  /** How often a request may be forwarded: once to a leader, once more if that has just lost leadership. */
  readonly hopsMax: number;
  /** How often held requests are tried although no change was announced. Milliseconds. */
  readonly retryMs: number;
}

export const defaultServiceLimits: ServiceLimits = {
  memoryLimitBytes: Infinity,
  timeoutMsDefault: 5000,
  timeoutMsMax: 60_000,
  valueBytesMax: 1024 * 1024,
  jsonBytesMax: 64 * 1024,
  batchBytesMax: 6 * 1024 * 1024,
  batchResponseBytesMax: 32 * 1024 * 1024,
  rangeResponseBytesMax: 512 * 1024 * 1024,
  receivingBytesMax: 256 * 1024 * 1024,
  messageBytesMax: 4 * 1024 * 1024,
  queriesMax: 1024,
  unreadBytesMax: 32 * 1024 * 1024,
  heldRequestsMax: 20_000,
  heldBytesMax: 64 * 1024 * 1024,
  watchersMax: 200_000,
  eventStreamsMax: 100,
  snapshotsMax: 4,
  snapshotPauseMsMax: 60_000,
  snapshotSliceBytes: 128 * 1024,
  hopsMax: 2,
  retryMs: 100,
};

/** The default limits, lowered to fit a memory limit. Building a response takes several times its size. */
export function serviceLimitsFor(memoryLimitBytes: number): ServiceLimits {
  const { rangeResponseBytesMax, receivingBytesMax } = defaultServiceLimits;
  return {
    ...defaultServiceLimits,
    memoryLimitBytes,
    rangeResponseBytesMax: Math.min(rangeResponseBytesMax, memoryLimitBytes / 32),
    receivingBytesMax: Math.min(receivingBytesMax, memoryLimitBytes / 8),
  };
}

/**
 * How long the node itself waits for a result when a client waits `timeoutMs`: a tenth less, at most 250 ms, so that the answer
 * arrives before the client gives up, also on a busy machine. A node that a request is forwarded to does the same with what is left.
 */
export function nodeTimeoutMs(timeoutMs: number): number {
  return timeoutMs - Math.min(250, timeoutMs / 10);
}

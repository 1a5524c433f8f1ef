/** The limits that HTTP/1.1, WebSocket and HTTP/2 connections share. */

export interface ConnectionTimeouts {
  /** How often the other timeouts are checked. */
  readonly sweepMs: number;
  /** How long a client may take to send a request head that it has started. */
  readonly headMs: number;
  /** How long a client may read nothing while output waits for it. */
  readonly stallMs: number;
  /** How long a fully sent connection waits for the client to close it (RFC 9112 §9.6). */
  readonly lingerMs: number;
  /** The ping interval of WebSocket and HTTP/2. A client that is silent for a whole interval is disconnected. */
  readonly pingMs: number;
}

export const defaultTimeouts: ConnectionTimeouts = {
  sweepMs: 5000,
  headMs: 60_000,
  stallMs: 60_000,
  lingerMs: 30_000,
  pingMs: 60_000,
};

/** Limits on the unsent output of all connections together. */
export interface OutputLimits {
  readonly totalBytesMax: number;
  /** The limit for the clients that have read nothing for `stalledMs`. */
  readonly stalledBytesMax: number;
  readonly stalledMs: number;
}

export const defaultOutputLimits: OutputLimits = {
  totalBytesMax: 1024 * 1024 * 1024,
  stalledBytesMax: 128 * 1024 * 1024,
  stalledMs: 2000,
};

/** The default limits, lowered to fit a node's memory budget. Output beyond that budget comes from many small responses. */
export function outputLimitsFor(workBytesMax: number): OutputLimits {
  const totalBytesMax = Math.min(defaultOutputLimits.totalBytesMax, Math.max(workBytesMax, 16 * 1024 * 1024));
  const stalledBytesMax = Math.min(defaultOutputLimits.stalledBytesMax, totalBytesMax / 4);
  return { ...defaultOutputLimits, totalBytesMax, stalledBytesMax };
}

/** The limit of an input budget, lowered to fit a node's memory limit. */
export function receivingBytesMaxFor(memoryLimitBytes: number): number {
  return Math.min(256 * 1024 * 1024, memoryLimitBytes / 8);
}

/** The largest request head or trailer section. A key of 8 KiB takes three times as much in a path. */
export const headBytesMax = 64 * 1024;

/** Unsent output above which a response waits for the client. Large bodies are written in slices of this size. */
export const unsentBytesMax = 256 * 1024;

/** Unsent output above which a WebSocket or a streaming call accepts no further requests. */
export const backlogBytesMax = 1024 * 1024;

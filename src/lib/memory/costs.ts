/** What each kind of work and of open item takes from the memory budget. No other file has a factor for copies. */

/** How many copies of the data exist at once, and the bytes of the objects for each key, version or event in it. */
const workCosts = {
  /**
   * A large write in the whole cluster: received, encoded as a command, forwarded, batched, sent to each follower, and
   * stored. Counting all copies where the write arrives also protects the leader.
   */
  write: { copies: 8, itemBytes: 0 },
  /** The same, and decoded into text and into objects. */
  jsonWrite: { copies: 10, itemBytes: 0 },
  /**
   * A request or response on this node. The store encodes into a buffer that doubles, the protocol copies and encodes that,
   * and the socket keeps what it cannot send.
   */
  local: { copies: 4, itemBytes: 256 },
  /** A response from another node, and its copy for the client. */
  forwarded: { copies: 2, itemBytes: 0 },
  /** A result that a call keeps, and its encoding. */
  result: { copies: 2, itemBytes: 256 },
  /** What a kept result adds as a response: the encoded parts and the whole message. */
  assembled: { copies: 2, itemBytes: 128 },
  /** One part of a streamed range: read, encoded, and kept by the socket. The cursor pins each key until the end. */
  streamedRange: { copies: 3, itemBytes: 12 },
  /** The keys of a document: as pages, as text, as a tree, and as JSON. The caller counts the objects as bytes. */
  document: { copies: 5, itemBytes: 0 },
  /** Decoded changes, their text, its parts and the whole. */
  changes: { copies: 4, itemBytes: 512 },
  /** Events for etcd's clients, the message that has them, and the copy that the socket keeps. */
  grpcEvents: { copies: 3, itemBytes: 128 },
  /** The same, and as objects and as text. */
  jsonEvents: { copies: 7, itemBytes: 128 },
};

type WorkKind = keyof typeof workCosts;

/** The memory for data of `bytes` that consists of `items` keys, versions or events. Bytes. */
export function costOf(
  kind: WorkKind,
  { bytes = 0, items = 0 }: { readonly bytes?: number; readonly items?: number },
): number {
  const { copies, itemBytes } = workCosts[kind];
  return copies * bytes + itemBytes * items;
}

/** The size of the data for which {@link costOf} is `costBytes`. */
export function dataBytesOf(kind: WorkKind, costBytes: number): number {
  return Math.ceil(costBytes / workCosts[kind].copies);
}

/**
 * The bytes of each item that a client can keep open, as `bench/idle_costs.ts` measures them, and the copies of the keys or
 * headers that the item keeps. An item costs this in addition to its connection and its HTTP/2 stream.
 */
const openCosts = {
  /** With the kernel's socket, and one ordinary request. */
  connection: { copies: 0, itemBytes: 8 * 1024 },
  tls: { copies: 0, itemBytes: 27 * 1024 },
  /** With its first few streams. */
  http2: { copies: 0, itemBytes: 16 * 1024 },
  webSocket: { copies: 0, itemBytes: 2 * 1024 },
  /** The head of an HTTP/1.1 request, by its lines. The keys in its target are decoded and indexed. */
  head: { copies: 4, itemBytes: 96 },
  http2Stream: { copies: 0, itemBytes: 2 * 1024 },
  /** Header fields, and the ids of streams that were reset. */
  http2State: { copies: 1, itemBytes: 48 },
  eventStream: { copies: 0, itemBytes: 11 * 1024 },
  /** With the connection to the node that hosts the space. */
  forwardedEventStream: { copies: 0, itemBytes: 64 * 1024 },
  rpcWatch: { copies: 2, itemBytes: 4 * 1024 },
  etcdStream: { copies: 0, itemBytes: 7 * 1024 },
  etcdWatch: { copies: 2, itemBytes: 1900 },
  /** A call that waits for a lock or an election, or observes an election. */
  etcdWaiter: { copies: 4, itemBytes: 13 * 1024 },
};

/** The memory of `items` open items that together keep keys or headers of `bytes`. Bytes. */
export function openCostOf(
  kind: keyof typeof openCosts,
  { bytes = 0, items = 1 }: { readonly bytes?: number; readonly items?: number } = {},
): number {
  const { copies, itemBytes } = openCosts[kind];
  return copies * bytes + itemBytes * items;
}

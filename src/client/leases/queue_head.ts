/** Reads the oldest entries of a queue, in a time that does not depend on its length. */
import { type CreatedResponse, nullIfUnknownToNode, readCreatedResponse, writeCreatedQuery } from "../../wire/mod.ts";
import { checkedRevision } from "../arguments.ts";
import type { OperationRunner, ReadOptions } from "../calls.ts";
import { KeyValue } from "../keys/key_value.ts";
import { rangeOf } from "../keys/selection.ts";
import type { Operation } from "../operation.ts";
import type { SessionClient } from "./session.ts";

export type QueueClient = OperationRunner & Pick<SessionClient, "range" | "scan">;

/** `revision` is that of the store, and `items` are the oldest keys first. */
export type QueueHead = CreatedResponse<KeyValue>;

interface HeadRequest {
  readonly prefix: string;
  readonly limit: number;
  /** Selects only the entries that were created before this revision. */
  readonly before?: number;
}

type HeadOptions = Pick<ReadOptions, "timeoutMs" | "signal" | "consistency" | "revision">;

/** The usual size of an entry in a response. */
const entryBytes = 256;

export async function readQueueHead(
  client: QueueClient,
  request: HeadRequest,
  options: HeadOptions,
): Promise<QueueHead> {
  const { prefix, limit, before = Number.MAX_SAFE_INTEGER } = request;
  const head = await client.run(headOperation({ prefix, limit, before }, options), options).catch(nullIfUnknownToNode);
  if (head !== null) return head;
  // Compatibility (0.6.0): nodes cannot order a range.
  const { queue, revision } = await readQueue(client, prefix, options);
  const matches = queue.filter(({ createRevision }) => createRevision < before);
  const items = matches.sort((a, b) => a.createRevision - b.createRevision).slice(0, limit);
  return { revision, count: queue.length, matches: matches.length, items };
}

function headOperation(
  { prefix, limit, before }: Required<HeadRequest>,
  { consistency = "linearizable", revision }: HeadOptions,
): Operation<QueueHead | null> {
  const selection = { order: "oldest", createdMin: 0, createdMax: before - 1, limit, keysOnly: false } as const;
  const query = { ...rangeOf({ prefix }), ...selection, revision: checkedRevision(revision) };
  return {
    kind: "read",
    consistency,
    operationName: "list keys",
    bytes: entryBytes * limit,
    encode: (writer) => writeCreatedQuery(writer, query),
    decode(reader) {
      const response = readCreatedResponse(reader);
      if (response === null) return null;
      const items = response.items.map(({ key, state }) => new KeyValue(key.slice(), state.value.slice(), state));
      return { ...response, items };
    },
  };
}

/** The entries of a queue at one revision, in key order: all of them, or at least `countMax`. */
export async function readQueue(
  client: QueueClient,
  prefix: string,
  options: HeadOptions & { readonly keysOnly?: boolean },
  countMax?: number,
): Promise<{ readonly queue: readonly KeyValue[]; readonly revision: number }> {
  const { items, next, revision } = await client.range({ prefix }, { ...options, limit: countMax });
  if (next === null || items.length === countMax) return { queue: items, revision };
  const queue: KeyValue[] = [];
  for await (const item of client.scan({ prefix }, { ...options, revision: options.revision ?? revision }))
    queue.push(item);
  return { queue, revision };
}

/** Gets many keys at one revision, in pieces if their values do not fit into memory together. */
import type { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import { mark, pageSize } from "../../lib/simulation.ts";
import { QueryCursor, writeGetAt } from "../../wire/mod.ts";
import { type Batch, type Call, newestRevision, submit } from "../call.ts";
import { pieceSizesOf } from "../limits.ts";
import { isResponseTooLarge } from "../errors.ts";

/**
 * Yields the responses to `gets`, which are linearizable gets of the current revision. The memory of each piece returns
 * to the call's reservation when the next piece is requested.
 */
export async function* getInPieces(call: Call, gets: Batch): AsyncGenerator<ByteReader, void, void> {
  const { node, group, limits } = call.context;
  const isTooLarge = gets.count > 1 && node.responseBytesOf(group, gets.body) > limits.readBytesMax / 2;
  const whole = isTooLarge ? null : await read(call, gets);
  if (whole !== null) return yield* lend(call, whole);
  mark("batch: gets read in pieces");
  const revision = await newestRevision(call);
  const keys: Uint8Array[] = [];
  for (const cursor = new QueryCursor(gets.body); cursor.next();) {
    const query = cursor.decode();
    if (query.kind === "get") keys.push(query.key);
  }
  for (let count = pageSize(8); keys.length > 0;) {
    const writer = new ByteWriter();
    const some = keys.slice(0, count);
    for (const key of some) writeGetAt(writer, { key, revision });
    const piece = await read(call, { ...gets, count: some.length, body: writer.peek() });
    const isSmall = piece !== null && piece.responses.remaining < pieceSizesOf(limits).page;
    count = piece === null ? Math.ceil(some.length / 2) : isSmall ? 2 * count : count;
    if (piece === null) continue;
    keys.splice(0, some.length);
    yield* lend(call, piece);
  }
}

interface Piece {
  readonly responses: ByteReader;
  /** What the call's reservation holds for it. */
  readonly heldBytes: number;
}

/** Null if fewer gets may succeed. */
async function read(call: Call, gets: Batch): Promise<Piece | null> {
  const before = call.memory?.bytes ?? 0;
  try {
    const responses = await submit(call, gets, (all) => all.copy());
    return { responses, heldBytes: (call.memory?.bytes ?? 0) - before };
  } catch (error) {
    if (gets.count > 1 && error instanceof ProaError && isResponseTooLarge(error)) return null;
    throw error;
  }
}

function* lend({ memory }: Call, { responses, heldBytes }: Piece): Generator<ByteReader, void, void> {
  yield responses;
  memory?.give(heldBytes);
}

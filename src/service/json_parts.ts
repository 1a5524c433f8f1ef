/** Encodes JSON of any size in parts, without blocking the event loop. A long list need not exist as a whole. */
import { costOf, dataBytesOf, type Reservation } from "../lib/memory/mod.ts";
import { concatInSlices, isHeavy, LazyList, slicesOf, spend, weightOf } from "./slices.ts";
import { streamedResponse } from "./streamed_response.ts";

/** A longer string is encoded in pieces, because escapes can make it six times as long. Characters. */
const pieceLengthMax = 64 * 1024;
/** The parts of a streamed body are combined up to this size. Bytes. */
const chunkBytesMin = 128 * 1024;

/** The text of `JSON.stringify` for plain objects, lists and scalars, followed by `end`. */
export async function jsonInSlices(value: unknown, end = ""): Promise<string | Uint8Array> {
  if (!isHeavy(value)) return JSON.stringify(value) + end;
  return concatInSlices(await Array.fromAsync(jsonParts(value, end)));
}

/** Like {@link jsonInSlices}, and encodes each part when it is requested. */
export async function* jsonParts(value: unknown, end = ""): AsyncGenerator<Uint8Array, void, void> {
  let text = "";
  for await (const piece of piecesOf(value)) {
    text += piece;
    if (text.length < chunkBytesMin) continue;
    yield Buffer.from(text);
    text = "";
  }
  yield Buffer.from(text + end);
}

/**
 * The whole body if it has at most `assembledBytesMax`, or else a stream that encodes the rest as fast as the client reads.
 * `memory` is the reservation of the call, and holds the results from which the parts are encoded.
 */
export async function bodyOfParts(
  parts: AsyncIterator<Uint8Array>,
  memory: Reservation,
  assembledBytesMax: number,
): Promise<Uint8Array | ReadableStream<Uint8Array>> {
  const heldBytes = dataBytesOf("result", memory.bytes);
  const encoded: Uint8Array[] = [];
  let bytes = 0;
  while (bytes <= assembledBytesMax) {
    const next = await parts.next();
    if (next.done === true) return concatInSlices(encoded);
    encoded.push(next.value);
    bytes += next.value.length;
    memory.add(costOf("assembled", { bytes: next.value.length }));
  }
  return streamedResponse(memory, {
    parts: encoded,
    heldBytes,
    async appendNext(held) {
      const next = await parts.next();
      if (next.done === true) return;
      encoded.push(next.value);
      held.add(next.value.length);
    },
  });
}

async function* piecesOf(value: unknown): AsyncGenerator<string, void, void> {
  if (typeof value === "string" && value.length > pieceLengthMax) return yield* piecesOfString(value);
  if (typeof value !== "object" || value === null || !isHeavy(value)) {
    await spend(weightOf(value));
    return yield JSON.stringify(value);
  }
  let separator = "";
  if (value instanceof LazyList || Array.isArray(value)) {
    yield "[";
    for await (const slice of slicesOf<unknown>(value instanceof LazyList ? value.items : value)) {
      if (slice.length > 1) yield separator + JSON.stringify(slice).slice(1, -1);
      else {
        yield separator;
        yield* piecesOf(slice[0]);
      }
      separator = ",";
    }
    return yield "]";
  }
  yield "{";
  for (const [name, part] of Object.entries(value)) {
    if (part === undefined) continue;
    yield `${separator}${JSON.stringify(name)}:`;
    yield* piecesOf(part);
    separator = ",";
  }
  yield "}";
}

async function* piecesOfString(text: string): AsyncGenerator<string, void, void> {
  yield '"';
  for (let start = 0; start < text.length;) {
    let end = Math.min(text.length, start + pieceLengthMax);
    if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++; // half of a surrogate pair would be escaped
    const piece = text.slice(start, end);
    await spend(weightOf(piece));
    yield JSON.stringify(piece).slice(1, -1);
    start = end;
  }
  yield '"';
}

/** Sends a large response as fast as its client reads, and holds its memory until the response ends in any way. */
import type { Reservation } from "../lib/memory/mod.ts";

export interface ResponseSource {
  /** The parts that are encoded already. The response removes each part when it is sent. */
  readonly parts: Uint8Array[];
  /** The memory that the source holds besides the parts. Bytes. */
  readonly heldBytes: number;
  /** Appends to `parts`, and adds their size to `memory`. The response ends if it appends nothing. */
  appendNext(memory: Reservation): Promise<void>;
}

/** Takes the memory of `source` out of `call`, because that reservation ends when the response begins. */
export function streamedResponse(call: Reservation, source: ResponseSource): ReadableStream<Uint8Array> {
  const { parts } = source;
  const memory = call.split(parts.reduce((bytes, { length }) => bytes + length, source.heldBytes));
  memory.handOver();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        try {
          if (parts.length === 0) await source.appendNext(memory);
        } catch (error) {
          memory.close();
          throw error;
        }
        if (memory.isClosed) return;
        const part = parts.shift();
        if (part === undefined) {
          memory.close();
          return controller.close();
        }
        memory.add(-part.length);
        memory.handOver();
        controller.enqueue(part);
      },
      cancel: () => memory.close(),
    },
    { highWaterMark: 0 },
  );
}

/** Parses server-sent events from a response body. */

export interface ServerEvent {
  /** The event type. Default: `message`. */
  readonly event: string;
  readonly data: string;
}

/** Calls `onEvent` with each complete event until the stream ends. Skips comments, which servers send as keep-alives. */
export async function readServerEvents(
  body: ReadableStream<Uint8Array>,
  onEvent: (event: ServerEvent) => void,
): Promise<void> {
  const decoder = new TextDecoder();
  let text = "";
  const reader = body.getReader(); // not every browser can iterate a stream
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    text += decoder.decode(chunk.value, { stream: true });
    const end = text.lastIndexOf("\n\n");
    if (end === -1) continue;
    for (const block of text.slice(0, end).split("\n\n")) {
      const event = eventOf(block);
      if (event !== null) onEvent(event);
    }
    text = text.slice(end + 2);
  }
}

function eventOf(block: string): ServerEvent | null {
  const lines = block.split("\n");
  const valuesOf = (field: string): readonly string[] =>
    lines.flatMap((line) => (line.startsWith(`${field}:`) ? [line.slice(field.length + 1).replace(/^ /, "")] : []));
  const data = valuesOf("data");
  return data.length === 0 ? null : { event: valuesOf("event").at(-1) ?? "message", data: data.join("\n") };
}

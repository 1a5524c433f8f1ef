/** Makes nodes reject the queries that release 0.6.0 lacks, for one client. */
import type { Platform } from "../../../runtime/platform.ts";
import { decodeRequest, QueryCursor } from "../../../wire/mod.ts";

/** No query has this number. */
const unknownKind = 0xff;

/** Renumbers the queries `created` and `turn` in transit. The node then rejects their frame as 0.6.0 does. */
export function withoutQueueQueries(platform: Platform): Platform {
  return {
    ...platform,
    openWebSocket(...parameters) {
      const socket = platform.openWebSocket(...parameters);
      const send = socket.send.bind(socket);
      socket.send = (frame) => send(renumbered(frame));
      return socket;
    },
  };
}

function renumbered(original: Uint8Array): Uint8Array<ArrayBuffer> {
  const frame = new Uint8Array(original);
  const { kind, body } = decodeRequest(frame);
  if (kind !== "read" && kind !== "watch") return frame;
  for (let start = 0, cursor = new QueryCursor(body); cursor.next(); start = cursor.keyEnd)
    if (["created", "turn"].includes(cursor.decode().kind)) body[start] = unknownKind;
  return frame;
}

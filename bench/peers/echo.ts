/**
 * What the network alone allows: a process with the HTTP server of a node that answers each request on a WebSocket at once, with as many bytes as
 * a get of 256 bytes has. `bun bench/peers/echo.ts PORT`
 */
import { serveBun } from "../../src/runtime/bun_tcp.ts";
import { ServerResponse } from "../../src/net/http/response.ts";
import { ByteWriter } from "../../src/lib/byte_writer.ts";
import { requestIdOf, writeResponseHeader } from "../../src/wire/mod.ts";

const answer = new Uint8Array(300);
const writer = new ByteWriter(1024);

serveBun({
  hostname: "127.0.0.1",
  port: Number(process.argv[2]),
  fetch: async (_request, upgrade) => upgrade({}) ?? new ServerResponse("a WebSocket is expected\n", { status: 400 }),
  webSocket: {
    messageBytesMax: 65_536,
    open: (socket) => ({
      message(frame) {
        writer.reset();
        const requestId = requestIdOf(frame) ?? 0;
        writeResponseHeader(writer, { status: "ok", requestId, leader: 1, term: 1, revision: 1, appliedIndex: 1 });
        writer.bytes(answer);
        socket.send(writer.peek());
      },
      close: () => undefined,
    }),
  },
});

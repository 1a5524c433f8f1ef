/** The TCP layer of Node.js for the HTTP server. `node:http` cannot limit pipelined requests. */
import { listenForSockets } from "../net/http/node_listener.ts";
import { serveHttp } from "../net/http/server.ts";
import type { Listen } from "../net/http/stream.ts";
import type { HttpServer, ServeOptions } from "../net/http/types.ts";
import { SocketStream } from "../net/http/socket_stream.ts";

export function serveNode(options: ServeOptions): HttpServer {
  return serveHttp(options, listenNode);
}

export const listenNode: Listen = (address, accept) =>
  listenForSockets(address, (socket) => {
    const stream = new SocketStream(socket);
    stream.receiver = accept(stream);
    stream.open(socket, stream.client);
  });

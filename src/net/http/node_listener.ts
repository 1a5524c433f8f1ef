/** Binds a TCP port or a Unix socket with `node:net`. */
import { createServer, type Socket } from "node:net";
import type { Listen } from "./stream.ts";

export function listenForSockets(
  { hostname, port, path }: Parameters<Listen>[0],
  accept: (socket: Socket) => void,
): ReturnType<Listen> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, accept);
  const bound = new Promise<void>((resolve, reject) => {
    server.on("error", reject);
    server.listen(path === undefined ? { host: hostname, port, exclusive: true } : { path }, resolve);
  });
  return {
    get port() {
      const address = server.address();
      return typeof address === "object" && address !== null ? address.port : port;
    },
    bound,
    close: () => void server.close(),
  };
}

/** Binds a TCP listener with `node:net`. */
import { createServer, type Socket } from "node:net";
import type { Listen } from "./stream.ts";

export function listenForSockets(
  { hostname, port }: Parameters<Listen>[0],
  accept: (socket: Socket) => void,
): ReturnType<Listen> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, accept);
  const bound = new Promise<void>((resolve, reject) => {
    server.on("error", reject);
    server.listen({ host: hostname, port, exclusive: true }, resolve);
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

/** A TCP proxy on this machine that stands in for a distant server: each connection takes a while to open. */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Runs `use` with the endpoint of a proxy that connects each client to `port` after `delayMs`. */
export async function withSlowProxy(
  port: number,
  delayMs: number,
  use: (endpoint: string) => Promise<void>,
): Promise<void> {
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    const timer = setTimeout(() => {
      const upstream = connect(port, "127.0.0.1").on("error", () => client.destroy());
      sockets.push(upstream);
      client.pipe(upstream).pipe(client);
    }, delayMs);
    sockets.push(client.on("error", () => undefined).on("close", () => clearTimeout(timer)));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    await use(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}

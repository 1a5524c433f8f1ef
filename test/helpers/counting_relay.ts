/** A TCP relay to a local port that counts the traffic of its clients. */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export interface CountingRelay extends Disposable {
  port: number;
  connections: number;
  /** All that the clients have sent. */
  sent: string;
  responseBytes: number;
  /** Makes each open connection drop when its client next sends, as if the server had just closed it. */
  expire(): void;
}

export async function countingRelay(target: number): Promise<CountingRelay> {
  const sockets: Socket[] = [];
  let expired = 0;
  const server = createServer((near) => {
    const number = ++relay.connections;
    const far = connect(target, "127.0.0.1");
    for (const socket of [near, far]) sockets.push(socket.on("error", () => undefined));
    near.on("data", (chunk) => {
      relay.sent += chunk;
      if (number <= expired) near.destroy();
      else far.write(chunk);
    });
    far.on("data", (chunk) => (relay.responseBytes += chunk.length)).pipe(near);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const relay: CountingRelay = {
    ...{ port: (server.address() as AddressInfo).port, connections: 0, sent: "", responseBytes: 0 },
    expire: () => void (expired = relay.connections),
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return relay;
}

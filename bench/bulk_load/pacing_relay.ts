/** A TCP relay that makes any client a slow or a stalled reader, whatever its protocol buffers. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { host, ignore } from "./link.ts";

/** `slow` reads a trickle and `stalled` reads nothing. Both read at full speed after `durationMs`. */
export interface Pace {
  readonly speed: "fast" | "slow" | "stalled";
  readonly durationMs: number;
}

/** Handshakes and the confirmation of a watch pass before the pace applies. */
const unpacedBytes = 16 * 1024;
const trickleBytesPerMs = 256;

export interface Relay {
  readonly port: number;
  close(): void;
}

export async function startRelay(port: number, pace: Pace): Promise<Relay> {
  const sockets: Socket[] = [];
  const server = createServer({ noDelay: true }, (client) => {
    const node = connect({ host, port, noDelay: true });
    sockets.push(client, node);
    client.on("error", ignore).on("close", () => node.destroy());
    node.on("error", ignore).on("close", () => client.end());
    client.pipe(node);
    forwardPaced(node, client, pace);
  });
  await once(server.listen(0, host), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function forwardPaced(node: Socket, client: Socket, { speed, durationMs }: Pace): void {
  let receivedBytes = 0;
  let endsAt: number | null = null;
  node.on("data", (bytes: Buffer) => {
    client.write(bytes);
    receivedBytes += bytes.length;
    if (receivedBytes <= unpacedBytes) return;
    endsAt ??= performance.now() + durationMs;
    const pauseMs = Math.min(
      endsAt - performance.now(),
      speed === "slow" ? bytes.length / trickleBytesPerMs : Infinity,
    );
    if (pauseMs <= 0) return;
    node.pause();
    setTimeout(() => node.resume(), pauseMs);
  });
}

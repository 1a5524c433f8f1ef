/**
 * Relays in front of the peer ports of a local cluster that simulate packet loss. They drop datagrams, and delay TCP
 * data until its simulated retransmission. They do not parse the traffic.
 */
import { connect, createServer, type Server, type Socket } from "node:net";
import { assert } from "../lib/assert.ts";
import type { Random } from "../lib/random.ts";
import type { Runtime, UdpPacket, UdpSocket } from "../runtime/runtime.ts";
import type { TransportKind } from "./cluster_file.ts";
import { LossyStream } from "./lossy_stream.ts";
import type { HostPort } from "../api/server_list.ts";

export interface RelayOptions {
  readonly transport: TransportKind;
  /** The packet loss rate, at least 0 and below 1. */
  readonly lossRate: number;
  readonly random: Random;
  readonly runtime: Pick<Runtime, "openUdp">;
}

/** A relay stops reading a stream once it holds this many bytes, about the size of a socket buffer. */
const bufferedBytesMax = 4 * 1024 * 1024;

export class LossyRelays {
  private readonly sockets = new Set<Socket>();
  private readonly ports: (UdpSocket | Server)[] = [];

  constructor(private readonly options: RelayOptions) {}

  /** Opens a relay to `target`; returns its address, on the same host. */
  open(target: HostPort): Promise<HostPort> {
    return this.options.transport === "udp" ? this.openDatagrams(target) : this.openStreams(target);
  }

  close(): void {
    for (const port of this.ports) port.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private async openDatagrams({ host, port }: HostPort): Promise<HostPort> {
    const { runtime, random, lossRate } = this.options;
    const to = { address: host, port };
    let pending: UdpPacket[] = [];
    const socket = await runtime.openUdp({
      hostname: host,
      port: 0,
      receive: (datagram) => {
        if (random.next() < lossRate) return;
        pending.push({ datagram, to });
        if (pending.length > 1) return;
        setImmediate(() => {
          socket.send(pending);
          pending = [];
        });
      },
    });
    this.ports.push(socket);
    return { host, port: socket.port };
  }

  private async openStreams(target: HostPort): Promise<HostPort> {
    const server = createServer({ noDelay: true }, (inbound) => {
      const outbound = connect({ ...target, noDelay: true });
      this.forward(inbound, outbound);
      this.forward(outbound, inbound);
    });
    this.ports.push(server);
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host: target.host, port: 0 }, resolve);
    });
    const address = server.address();
    assert(address !== null && typeof address === "object", "listening server without an address");
    return { host: target.host, port: address.port };
  }

  /** Forwards the data of `source`, delayed by its simulated losses. */
  private forward(source: Socket, sink: Socket): void {
    const { lossRate, random } = this.options;
    const stream = new LossyStream(lossRate, random);
    let timer: ReturnType<typeof setTimeout> | undefined;
    let wakesAt = Infinity;
    const deliver = (): void => {
      for (const bytes of stream.take(performance.now())) sink.write(bytes);
      if (stream.heldBytes < bufferedBytesMax && sink.writableLength < bufferedBytesMax) source.resume();
      if (stream.deadline === wakesAt) return;
      clearTimeout(timer); // new data may reveal a loss earlier
      wakesAt = stream.deadline;
      if (wakesAt !== Infinity) timer = setTimeout(wake, Math.max(0, wakesAt - performance.now()));
    };
    const wake = (): void => {
      wakesAt = Infinity;
      deliver();
    };
    this.sockets.add(source);
    source.on("data", (bytes: Uint8Array) => {
      stream.push(bytes, performance.now());
      if (stream.heldBytes >= bufferedBytesMax || sink.writableLength >= bufferedBytesMax) source.pause();
      deliver();
    });
    sink.on("drain", deliver);
    source.on("error", () => undefined); // a close event follows
    source.on("close", () => {
      this.sockets.delete(source);
      clearTimeout(timer);
      sink.destroy();
    });
  }
}

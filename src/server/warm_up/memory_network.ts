/** Connections within one process, which carry the same bytes as real ones. They open no socket and resolve no name. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { written } from "../../lib/byte_writer.ts";
import { assert } from "../../lib/assert.ts";
import { PlainClient } from "../../net/http/client_connection.ts";
import type { ByteStream, Listen, StreamReceiver } from "../../net/http/stream.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import type { ClientSocket } from "../../runtime/platform.ts";
import type { Clock } from "../../store/groups/mod.ts";
import { defaultTcpLimits, newTransportCounters, type Transport } from "../../transport/mod.ts";
import { PeerFrameReader, writeFrame } from "../../wire/mod.ts";

export class MemoryNetwork {
  private readonly listeners = new Map<string, Parameters<Listen>[1]>();
  private readonly transports = new Map<NodeId, (frame: Uint8Array) => void>();

  constructor(
    private readonly clock: Clock,
    private readonly clusterId: Uint8Array,
  ) {}

  readonly listen: Listen = ({ hostname, port }, accept) => {
    this.listeners.set(`${hostname}:${port}`, accept);
    return { port, close: () => void this.listeners.delete(`${hostname}:${port}`) };
  };

  /** Returns the function that sends to the listener at `endpoint`. */
  connect(endpoint: string, onData: (bytes: Uint8Array) => void): (bytes: Uint8Array) => void {
    const { clock } = this;
    let receiver: StreamReceiver | null = null;
    const close = (): void => {
      const closing = receiver;
      receiver = null;
      clock.defer(() => closing?.closed());
    };
    const stream: ByteStream = {
      client: new PlainClient(() => "127.0.0.1"),
      bufferedBytes: 0,
      write: (bytes) => this.deliver(bytes, onData),
      pause: () => undefined,
      resume: () => undefined,
      end: close,
      destroy: close,
    };
    receiver = this.listeners.get(endpoint)?.(stream) ?? null;
    return (bytes) => this.deliver(bytes, (copy) => receiver?.data(copy));
  }

  transportOf(self: NodeId): Transport {
    const { clusterId, transports } = this;
    const reader = new PeerFrameReader({ self, clusterId, peers: null }, defaultTcpLimits.frameBytesMax);
    const transport: Transport = {
      onMessage: () => undefined,
      counters: newTransportCounters(),
      connected: () => true,
      close: () => void transports.delete(self),
      send: (messages: readonly Message[]) => {
        for (const message of messages)
          this.deliver(written(writeFrame, message, clusterId), (frame) => transports.get(message.to)?.(frame));
      },
    };
    transports.set(self, (frame) => {
      reader.push(frame);
      for (let next = reader.next(); next?.kind === "message"; next = reader.next()) transport.onMessage(next.message);
    });
    return transport;
  }

  /** A WebSocket for messages below 64 KiB, which a node sends in one piece. */
  openWebSocket(endpoint: string, path: string, headers: Readonly<Record<string, string>> = {}): ClientSocket {
    const socket = {
      readyState: 0,
      binaryType: "arraybuffer",
      onopen: null as ClientSocket["onopen"],
      onmessage: null as ClientSocket["onmessage"],
      onclose: null,
      send: (message: Uint8Array) => send(maskedFrame(message)),
      close: () => undefined,
    };
    const send = this.connect(endpoint, (bytes) => {
      if (socket.readyState === 1) return messagesIn(bytes).forEach((data) => socket.onmessage?.({ data }));
      socket.readyState = 1;
      socket.onopen?.();
    });
    const lines = Object.entries({ ...headers, ...upgradeHeaders, host: endpoint }).map((field) => field.join(": "));
    send(Buffer.from([`GET ${path} HTTP/1.1`, ...lines, "", ""].join("\r\n")));
    return socket;
  }

  /** A socket delivers a `Buffer` with its own memory, and compiled code is specific to that type. */
  private deliver(bytes: Uint8Array, receive: (copy: Uint8Array) => void): void {
    const copy = Buffer.from(new Uint8Array(bytes).buffer);
    this.clock.defer(() => receive(copy));
  }
}

const upgradeHeaders = {
  upgrade: "websocket",
  connection: "Upgrade",
  "sec-websocket-version": "13",
  "sec-websocket-key": Buffer.alloc(16).toString("base64"),
};

const finalBinary = 0x82;
/** In place of a length, it announces a length of two bytes. */
const longLength = 126;
const mask = Uint8Array.of(0x9a, 0x31, 0xc4, 0xe7);

function maskedFrame(message: Uint8Array): Uint8Array {
  return written((writer) => {
    writer.u8(finalBinary);
    writer.u8(0x80 | Math.min(message.length, longLength));
    if (message.length >= longLength) writer.u16(message.length);
    writer.bytes(mask);
    writer.bytes(message.map((byte, at) => byte ^ (mask[at % 4] ?? 0)));
  });
}

function messagesIn(frames: Uint8Array): readonly ArrayBuffer[] {
  const messages: ArrayBuffer[] = [];
  for (const reader = new ByteReader(frames); reader.remaining > 0;) {
    const [kind, length] = [reader.u8(), reader.u8()];
    assert(length <= longLength, "a scratch response is too long");
    const payload = reader.bytes(length === longLength ? reader.u16() : length);
    if (kind === finalBinary) messages.push(new Uint8Array(payload).buffer);
  }
  return messages;
}

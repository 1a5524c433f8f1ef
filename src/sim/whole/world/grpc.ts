/** A gRPC channel to the etcd port of one node. It calls the node's methods with encoded messages, without HTTP/2. */
import { Connection, type ConnectionEnd, type SimProcess, type Sockets, type Listener } from "./sockets.ts";
import {
  type GrpcStatus,
  grpcCodes,
  type UnaryGrpcCall,
  type StreamGrpcCall,
  type GrpcReceiver,
} from "../../../net/http2/mod.ts";
import { type ClientConnection, PlainClient } from "../../../net/http/client_connection.ts";
import { assert } from "../../../lib/assert.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import type { ScheduledEvent } from "../../world/timeline.ts";

export interface StreamListener {
  onMessage(message: Uint8Array): void;
  /** Called once, unless the client cancels first. Null: the connection failed after the request may have been sent. */
  onEnd(status: GrpcStatus | null): void;
}

const ok = { code: 0, message: "" };
const notConnected = { code: grpcCodes.unavailable, message: "no connection" };

export class SimChannel {
  private readonly client: ConnectionEnd;
  private readonly identity: ClientConnection;
  private server: { readonly end: ConnectionEnd; readonly listener: Listener } | null = null;
  private readonly unsent: (() => void)[] = [];
  /** The open calls with their timers. */
  private readonly listeners = new Map<StreamListener, ScheduledEvent>();
  /** How the server cancels each call that is still open. */
  private readonly cancellations = new Map<StreamListener, () => void>();

  constructor(
    private readonly sockets: Sockets,
    process: SimProcess,
    endpoint: string,
  ) {
    this.identity = new PlainClient(() => process.address);
    this.client = new Connection(sockets, process, endpoint, (end, listener) => {
      this.server = { end, listener };
      end.onClose = () => {
        for (const cancel of this.cancellations.values()) cancel();
        this.cancellations.clear();
      };
      for (const send of this.unsent.splice(0)) send();
    }).client;
    this.client.onClose = () => this.close();
  }

  get isClosed(): boolean {
    return this.client.isClosed;
  }

  /** Starts a call with one request message. Returns a function that cancels it. */
  start(
    path: string,
    metadata: Readonly<Record<string, string>>,
    message: Uint8Array,
    timeoutMs: number,
    listener: StreamListener,
  ): () => void {
    this.listeners.set(
      listener,
      this.sockets.timeline.after(timeoutMs, () => this.close()),
    );
    const send = (): void => this.client.send(message.length, () => this.serve(path, metadata, message, listener));
    if (this.server === null) this.unsent.push(send);
    else send();
    return () => {
      if (!this.remove(listener)) return;
      this.client.send(0, () => {
        this.cancellations.get(listener)?.();
        this.cancellations.delete(listener);
      });
    };
  }

  close(): void {
    this.client.close();
    for (const listener of this.listeners.keys()) this.end(listener, this.server === null ? notConnected : null);
  }

  private end(listener: StreamListener, status: GrpcStatus | null): void {
    if (this.remove(listener)) listener.onEnd(status);
  }

  private remove(listener: StreamListener): boolean {
    this.listeners.get(listener)?.cancel();
    return this.listeners.delete(listener);
  }

  private serve(
    path: string,
    metadata: Readonly<Record<string, string>>,
    message: Uint8Array,
    listener: StreamListener,
  ): void {
    const { server, cancellations } = this;
    const method = server?.listener.methods?.get(path);
    assert(server !== null && method !== undefined, `the node does not serve ${path}`);
    let cancel: (() => void) | undefined;
    let pauses = 0;
    let receiver: GrpcReceiver | null = null;
    let isDelivered = false;
    const deliver = (): void => {
      if (isDelivered || pauses > 0 || !cancellations.has(listener)) return;
      isDelivered = true;
      receiver?.message(message);
    };
    const call: UnaryGrpcCall & StreamGrpcCall = {
      client: this.identity,
      metadata: (name) => metadata[name] ?? null,
      unreadBytes: 0,
      send: (write) => {
        const writer = new ByteWriter(256);
        write(writer);
        server.end.send(writer.length, () => this.listeners.has(listener) && listener.onMessage(writer.peek()));
      },
      respond(write) {
        call.send(write);
        call.end();
      },
      respondFrom(source) {
        call.respond((writer) => {
          while (writer.length < source.bytes) source.writeNext(writer, source.bytes);
        });
        source.close();
      },
      end: (status = ok) => {
        cancellations.delete(listener);
        server.end.send(0, () => this.end(listener, status));
      },
      pause: () => {
        pauses++;
      },
      resume: () => {
        if (--pauses === 0) queueMicrotask(deliver);
      },
    };

    cancellations.set(listener, () => cancel?.());
    if (method.kind === "unary") cancel = method.call(message, call);
    else {
      receiver = method.open(call);
      cancel = () => receiver?.cancelled();
      deliver();
    }
  }
}

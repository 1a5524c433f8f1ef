/** Nodes with the API of etcd, and a client that calls it as those of etcd do, for the tests in this folder. */
import process from "node:process";
import { type EtcdServer, startEtcdServer } from "../../../src/protocols/etcd/mod.ts";
import { decodeMessage, writeMessage } from "../../../src/protocols/etcd/proto/binary.ts";
import { DeleteRangeRequest, DeleteRangeResponse } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import type { Fields, MessageOf, MessageType } from "../../../src/protocols/etcd/proto/schema.ts";
import type { EtcdOptions } from "../../../src/protocols/etcd/settings.ts";
import { GrpcClient, type GrpcError, type OpenCall } from "../../../src/net/http2/mod.ts";
import { ByteWriter } from "../../../src/lib/byte_writer.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { listen, serve, ServiceCluster } from "../../service/service_cluster.ts";

export type Request<Q extends Fields> = Partial<MessageOf<MessageType<Q>>>;

export class EtcdClient {
  private constructor(
    readonly grpc: GrpcClient,
    /** `http://127.0.0.1:port`. */
    readonly url: string,
  ) {}

  static async connect(port: number, metadata: Readonly<Record<string, string>> = {}): Promise<EtcdClient> {
    return new EtcdClient(await GrpcClient.connect({ host: "127.0.0.1", port, metadata }), `http://127.0.0.1:${port}`);
  }

  /** Rejects with a {@link GrpcError}. */
  async call<Q extends Fields, S extends Fields>(
    path: string,
    types: readonly [MessageType<Q>, MessageType<S>],
    request: Request<Q>,
  ): Promise<MessageOf<MessageType<S>>> {
    return decodeMessage(types[1], await this.grpc.call(`/${path}`, bytesOf(types[0], request)));
  }

  open<Q extends Fields, S extends Fields>(
    path: string,
    [request, response]: readonly [MessageType<Q>, MessageType<S>],
  ): EtcdStream<Q, S> {
    return new EtcdStream(this.grpc, `/${path}`, request, response);
  }

  /** A new connection to the same node that sends `metadata` with every call. */
  with(metadata: Readonly<Record<string, string>>): Promise<EtcdClient> {
    return EtcdClient.connect(Number(new URL(this.url).port), metadata);
  }

  close(): void {
    this.grpc.close();
  }
}

/** A call with many messages, whose answers are taken one by one. */
export class EtcdStream<Q extends Fields, S extends Fields> {
  private readonly call: OpenCall;
  private readonly answers: MessageOf<MessageType<S>>[] = [];
  private end: { readonly error: GrpcError | null } | null = null;
  private wake: () => void = () => undefined;

  constructor(
    grpc: GrpcClient,
    path: string,
    private readonly request: MessageType<Q>,
    response: MessageType<S>,
  ) {
    this.call = grpc.open(path, {
      message: (bytes) => {
        this.answers.push(decodeMessage(response, bytes));
        this.wake();
      },
      ended: (error) => {
        this.end = { error };
        this.wake();
      },
    });
  }

  send(request: Request<Q>): void {
    this.call.send(bytesOf(this.request, request));
  }

  /** Closes our side. */
  halfClose(): void {
    this.call.end();
  }

  cancel(): void {
    this.call.cancel();
  }

  /** The next answer; rejects where the call has ended. */
  async next(): Promise<MessageOf<MessageType<S>>> {
    for (;;) {
      const answer = this.answers.shift();
      if (answer !== undefined) return answer;
      if (this.end !== null) throw this.end.error ?? new Error("the call has ended");
      await new Promise<void>((resolve) => (this.wake = resolve));
    }
  }

  /** Waits for the end, after all answers; null: a good one. */
  async ended(): Promise<GrpcError | null> {
    while (this.end === null) await new Promise<void>((resolve) => (this.wake = resolve));
    return this.end.error;
  }
}

function bytesOf<Q extends Fields>(type: MessageType<Q>, request: Request<Q>): Uint8Array {
  const writer = new ByteWriter();
  writeMessage(writer, type, request);
  return writer.take();
}

/** A port of a real etcd on this machine: the tests that need no cluster of ours are run against it, to see that they say what etcd does. */
const realPort = Number(process.env["REAL_ETCD_PORT"] ?? 0);

/** Runs `use` with a client of one node. */
export async function onEtcd(use: (client: EtcdClient) => Promise<void>): Promise<void> {
  if (realPort === 0) return withEtcd(1, use);
  const client = await EtcdClient.connect(realPort);
  await client.call("etcdserverpb.KV/DeleteRange", [DeleteRangeRequest, DeleteRangeResponse], {
    key: all,
    range_end: all,
  });
  await use(client).finally(() => client.close());
}

/** With itself as the end it stands for every key. */
export const all = Uint8Array.of(0);

/** Runs `use` with a client of a node that does not lead, or of the only one; `all` has one for each node. */
export async function withEtcd(
  size: number,
  use: (
    client: EtcdClient,
    all: { readonly cluster: ServiceCluster; readonly clients: readonly EtcdClient[] },
  ) => Promise<void>,
  settings: EtcdOptions = {},
): Promise<void> {
  const cluster = await ServiceCluster.start(size);
  const servers: EtcdServer[] = [];
  const clients: EtcdClient[] = [];
  try {
    await cluster.upgrade();
    const leader = await cluster.leader();
    for (const { service } of cluster.nodes) {
      const server = await startEtcdServer({
        ...{
          service: service.context,
          runtime: { serve, listen },
          logger: silentLogger,
          hostname: "127.0.0.1",
          port: 0,
          settings,
        },
        ...{ address: "127.0.0.1:2379", allowedHosts: [], spareDescriptors: 1000 },
      });
      servers.push(server);
      clients.push(await EtcdClient.connect(server.port));
    }
    const asked = cluster.nodes.findIndex(({ id }) => size === 1 || id !== leader.id);
    const client = clients[asked];
    if (client !== undefined) await use(client, { cluster, clients });
  } finally {
    for (const client of clients) client.close();
    await Promise.all(servers.map((server) => server.stop()));
    await cluster.stop();
  }
}

export const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();
export const bytes = (value: string): Uint8Array => new Uint8Array(Buffer.from(value));

/** Makes the test a machine of the simulated network, so that its clients are the same in virtual and in real time. */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { PlainClient } from "../../src/net/http/client_connection.ts";
import type { GrpcClient, GrpcClientOptions } from "../../cli/import/grpc_client.ts";
import { type Platform, systemPlatform } from "../../src/runtime/platform.ts";
import { Connection } from "../../src/sim/whole/world/sockets.ts";
import type { ClientMachine, WholeCluster } from "../../src/sim/whole/world/whole_cluster.ts";
import { FrameGrpcClient } from "../helpers/frame_grpc_client.ts";

/** Gives `fetch` and the client library the network and clock of `platform`. Returns a function that undoes this. */
export function usePlatform(platform: Platform): () => void {
  const real = { fetch, platform: { ...systemPlatform } };
  const virtualFetch = async (url: string, { method = "GET", ...init }: RequestInit = {}): Promise<Response> => {
    const response = await platform.fetch(new URL(url).href, {
      method,
      headers: { host: new URL(url).host, ...Object.fromEntries(new Headers(init.headers)) },
      signal: init.signal ?? new AbortController().signal,
      ...(init.body !== undefined && { body: init.body as string }),
    });
    return new Response(response.body ?? (await response.arrayBuffer()), response);
  };
  Object.assign(systemPlatform, platform);
  Object.assign(globalThis, { fetch: virtualFetch });
  return () => {
    Object.assign(systemPlatform, real.platform);
    globalThis.fetch = real.fetch;
  };
}

/** The connection carries real HTTP/2 frames, so flow control applies. */
export function connectGrpc(world: WholeCluster, from: ClientMachine, options: GrpcClientOptions): Promise<GrpcClient> {
  const [endpoint, socket, ignore] = [`${options.host}:${options.port}`, new EventEmitter(), () => undefined];
  return new Promise((resolve) => {
    const { client } = new Connection(world.sockets, from.process, endpoint, (server, listener) => {
      const receiver = listener.options.http2?.({
        ...{ client: new PlainClient(() => from.process.address), bufferedBytes: 0, pause: ignore, resume: ignore },
        write: (bytes) => server.send(bytes.length, socket.emit.bind(socket, "data", new Uint8Array(bytes))),
        end: () => server.close(),
        destroy: () => server.close(),
      });
      server.onClose = () => receiver?.closed();
      client.onClose = () => socket.emit("close");
      const write = (bytes: Uint8Array): void => client.send(bytes.length, () => receiver?.data(bytes));
      Object.assign(socket, { write, destroy: () => client.close() });
      resolve(new FrameGrpcClient(socket as Socket, options));
    });
  });
}

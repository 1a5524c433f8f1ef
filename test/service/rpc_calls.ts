/** Requests of the binary protocol, without the client library. */
import { RpcConnection, type RpcOutcome } from "../../src/client/rpc/connection.ts";
import { assert } from "../../src/lib/assert.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import type { RpcRequest } from "../../src/wire/mod.ts";

export type Request = Omit<RpcRequest, "requestId">;

/** A linearizable request with one command or query for the space `default`, unless `more` overrides that. */
export function rpcRequest(kind: Request["kind"], body: Uint8Array, more: object = {}): Request {
  return { kind, consistency: "linearizable", hops: 0, group: 0, timeoutMs: 5000, count: 1, body, ...more };
}

export function connectRpc({ endpoint }: { readonly endpoint: string }, options = {}): RpcConnection & Disposable {
  const connection = new RpcConnection({ endpoint, timers: systemPlatform.clock, connectTimeoutMs: 5000, ...options });
  return Object.assign(connection, { [Symbol.dispose]: () => connection.close() });
}

export function ask(connection: RpcConnection, request: Request): Promise<RpcOutcome> {
  let isReported = false;
  return new Promise((resolve) => {
    connection.request(request, (outcome) => {
      assert(!isReported, "the outcome of a request was reported twice");
      isReported = true;
      resolve(outcome);
    });
  });
}

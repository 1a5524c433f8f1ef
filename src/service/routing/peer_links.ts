/** The port to what carries requests between the service ports of nodes, for nodes whose links can be broken. */
import type { RpcOutcome } from "../../client/rpc/connection.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { RpcRequest } from "../../wire/mod.ts";

type Request = Omit<RpcRequest, "requestId">;
type Done = (outcome: RpcOutcome) => void;

export interface PeerLinks {
  /** Sends by `send`, which speaks to `peer`. `done` is called exactly once, within the time that the request names. */
  forward(peer: NodeId, request: Request, send: (request: Request, done: Done) => void, done: Done): void;
  /** Does what `ask` does, which asks `peer` by `fetch`. Rejects as that does. */
  ask<T>(peer: NodeId, ask: () => Promise<T>): Promise<T>;
}

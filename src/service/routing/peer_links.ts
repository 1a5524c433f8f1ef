/** The interface through which fault injection intercepts requests between service ports. */
import type { RpcOutcome } from "../../client/rpc/connection.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { RpcRequest } from "../../wire/mod.ts";

type Request = Omit<RpcRequest, "requestId">;
type OnRpcOutcome = (outcome: RpcOutcome) => void;

export interface PeerLinks {
  /** Sends the request to `peer` through `send`. `done` is called exactly once, within the request's timeout. */
  forward(
    peer: NodeId,
    request: Request,
    send: (request: Request, done: OnRpcOutcome) => void,
    done: OnRpcOutcome,
  ): void;
  /** Runs `ask`, which sends an HTTP request to `peer`. Rejects with its error. */
  ask<T>(peer: NodeId, ask: () => Promise<T>): Promise<T>;
}

/** The checks that precede every call: the client's requirement of a leader, and the restrictions of a learner. */
import type { EtcdContext } from "./context.ts";
import { type EtcdError, etcdError } from "./errors.ts";
import type { Members } from "./members.ts";
import { openObserved, refusedStream, type Rpc, type RpcCall, type StreamRpc, type UnaryRpc } from "./rpc.ts";

/** How long an open stream that requires a leader survives without one. An ordinary election is shorter. Milliseconds. */
const leaderlessMsMax = 3000;

/** A learner also serves serializable ranges. */
const learnerCalls = /\/(Status|Snapshot|Check|Authenticate)$/;

export function intercepted(rpc: Rpc, members: Members): Rpc {
  return rpc.kind === "unary" ? interceptedUnary(rpc, members) : interceptedStream(rpc, members);
}

function interceptedUnary(rpc: UnaryRpc, members: Members): UnaryRpc {
  const { fast } = rpc;
  const suitsLearner = learnerCalls.test(rpc.path);
  return {
    ...rpc,
    handle(request, call) {
      const refusal = refusalOf(
        call,
        call.context,
        members.isLearner && !suitsLearner && request["serializable"] !== true,
      );
      return refusal === null ? rpc.handle(request, call) : Promise.reject(refusal);
    },
    ...(fast !== undefined && {
      fast: (message, call, context) =>
        refusalOf(call, context, members.isLearner) === null && fast(message, call, context),
    }),
  };
}

function interceptedStream(rpc: StreamRpc, members: Members): StreamRpc {
  return {
    ...rpc,
    open(call, sink) {
      const refusal = refusalOf(call, call.context, members.isLearner && !learnerCalls.test(rpc.path));
      if (refusal === null) return requiresLeader(call) ? openWhileLed(rpc, call, sink) : rpc.open(call, sink);
      sink.end(refusal);
      return refusedStream;
    },
  };
}

function refusalOf(call: Pick<RpcCall, "metadata">, context: EtcdContext, needsVoter: boolean): EtcdError | null {
  if (needsVoter) return etcdError("notForLearner");
  return requiresLeader(call) && !hasLeader(context) ? etcdError("noLeader") : null;
}

function requiresLeader(call: Pick<RpcCall, "metadata">): boolean {
  return call.metadata("hasleader") === "true";
}

/** For a space that is hosted elsewhere, the `default` space shows whether this node is cut off. */
function hasLeader({ service: { node, group }, cluster }: EtcdContext): boolean {
  return node.view(node.hosts(group) ? group : cluster.group).leader !== null;
}

/** Opens a stream that ends when the node stays without a leader, so that the client moves to another node. */
function openWhileLed(rpc: StreamRpc, ...[call, sink]: Parameters<StreamRpc["open"]>): ReturnType<StreamRpc["open"]> {
  const { node, clock } = call.context.service;
  let cancelTimer: (() => void) | null = null;
  const stopListening = node.onChange(() => {
    if (hasLeader(call.context)) {
      cancelTimer?.();
      cancelTimer = null;
    } else
      cancelTimer ??= clock.at(clock.now() + leaderlessMsMax, () => {
        receiver.cancelled();
        sink.end(etcdError("noLeader"));
      });
  });
  const stop = (): void => {
    stopListening();
    cancelTimer?.();
  };
  const receiver = openObserved(rpc, [call, sink], stop);
  return receiver;
}

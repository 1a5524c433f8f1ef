/** The checks that precede every call: the client's requirement of a leader, and the restrictions of a learner. */
import type { EtcdContext } from "./context.ts";
import { type EtcdError, etcdError } from "./errors.ts";
import type { EtcdMembers } from "./members.ts";
import { openObserved, rejectedStream, type Rpc, type RpcCall, type StreamRpc, type UnaryRpc } from "./rpc.ts";

/** As in etcd, an open stream that requires a leader survives this many election timeouts without a leader. */
const leaderlessTimeoutsMax = 3;

/** A learner also serves serializable ranges. */
const learnerCalls = /\/(Status|Snapshot|Check|Authenticate)$|Health\/Watch$/;

export function withInterceptors(rpc: Rpc, members: EtcdMembers, electionTimeoutMs: number): Rpc {
  const leaderlessMsMax = leaderlessTimeoutsMax * electionTimeoutMs;
  return rpc.kind === "unary" ? interceptUnary(rpc, members) : interceptStream(rpc, members, leaderlessMsMax);
}

function interceptUnary(rpc: UnaryRpc, members: EtcdMembers): UnaryRpc {
  const { fast } = rpc;
  const isAllowedOnLearner = learnerCalls.test(rpc.path);
  return {
    ...rpc,
    handle(request, call) {
      const rejection = rejectionOf(
        call,
        call.context,
        members.isLearner && !isAllowedOnLearner && request["serializable"] !== true,
      );
      return rejection === null ? rpc.handle(request, call) : Promise.reject(rejection);
    },
    ...(fast !== undefined && {
      fast: (message, call, context) =>
        rejectionOf(call, context, members.isLearner) === null && fast(message, call, context),
    }),
  };
}

function interceptStream(rpc: StreamRpc, members: EtcdMembers, leaderlessMsMax: number): StreamRpc {
  return {
    ...rpc,
    open(call, sink) {
      const rejection = rejectionOf(call, call.context, members.isLearner && !learnerCalls.test(rpc.path));
      if (rejection === null)
        return requiresLeader(call) ? openRequiringLeader(rpc, leaderlessMsMax, call, sink) : rpc.open(call, sink);
      sink.end(rejection);
      return rejectedStream;
    },
  };
}

function rejectionOf(call: Pick<RpcCall, "metadata">, context: EtcdContext, needsVoter: boolean): EtcdError | null {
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
function openRequiringLeader(
  rpc: StreamRpc,
  leaderlessMsMax: number,
  ...[call, sink]: Parameters<StreamRpc["open"]>
): ReturnType<StreamRpc["open"]> {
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

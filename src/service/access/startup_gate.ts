/**
 * Holds requests at the ports until this node has caught up after its start. Before that its policy, its spaces and its
 * keys are older than what it has already served, or are empty.
 */
import type { ProaError } from "../../lib/errors.ts";
import type { GroupId } from "../../raft/mod.ts";
import type { ServiceContext } from "../context.ts";
import { notCaughtUpError, type RequestKind, waitError } from "../errors.ts";
import { groupZero } from "../group.ts";
import { nodeTimeoutMs } from "../limits.ts";

export interface GatedRequest {
  readonly kind: RequestKind;
  /** The group that the request addresses, as far as this node knows. The name of a space may resolve only later. */
  readonly groupOf: () => GroupId | null;
  readonly timeoutMs: number;
  /** The memory that the request holds while it waits. */
  readonly bytes: number;
  /** Set if the sender prefers an immediate error, because it can try another node. */
  readonly failsFast: boolean;
}

/** Calls `done` once, with null when the node has caught up, or with an error. Returns a function that cancels. */
export function holdUntilCaughtUp(
  { node, clock, access: { freshness } }: ServiceContext,
  { kind, groupOf, timeoutMs, bytes, failsFast }: GatedRequest,
  done: (error: ProaError | null) => void,
): () => void {
  const group = (): GroupId => groupOf() ?? groupZero;
  const hasCaughtUp = (): boolean => freshness.hasCaughtUp(group());
  const cannotCatchUp = (): boolean => node.view(groupZero).removed || node.health.outOfService !== null;
  if (failsFast || cannotCatchUp()) {
    done(notCaughtUpError(kind, { node, group: group() }, 0));
    return () => undefined;
  }
  return freshness.hold({
    isReady: () => hasCaughtUp() || cannotCatchUp(),
    deadline: clock.now() + nodeTimeoutMs(timeoutMs),
    bytes,
    done: (outcome) =>
      done(outcome === "ready" && hasCaughtUp() ? null : waitError(kind, outcome, { node, group: group() }, timeoutMs)),
  });
}

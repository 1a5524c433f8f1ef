/**
 * Holds requests at the ports until this node has caught up after its start. Before that its policy, its spaces and its
 * keys are older than what it has already served, or are empty.
 *
 * During a rotation of the CA, each request whose credentials end with the rotation waits here too, until the node has
 * applied everything that was committed before the request arrived. A node that is cut off therefore rejects it.
 */
import { ProaError } from "../../lib/errors.ts";
import type { GroupId, NodeId } from "../../raft/mod.ts";
import type { ServiceContext } from "../context.ts";
import { notCaughtUpError, type RequestKind, unconfirmedSpaceError, waitError } from "../errors.ts";
import { groupZero } from "../group.ts";
import { nodeTimeoutMs } from "../limits.ts";
import type { Caller, Credentials } from "./caller.ts";
import type { WaitOutcome } from "./freshness.ts";

export interface GatedRequest {
  readonly kind: RequestKind;
  readonly credentials: Credentials;
  /** The group that the request addresses, as far as this node knows. The name of a space may resolve only later. */
  readonly groupOf: () => GroupId | null;
  readonly timeoutMs: number;
  /** The memory that the request holds while it waits. */
  readonly bytes: number;
  /** Set if the sender prefers an immediate error, because it can try another node. */
  readonly failsFast: boolean;
}

/** How long the changes for a watch wait for a leader. The watch itself has no deadline. */
const confirmTimeoutMs = 5000;

/** Whether a request to `group` need not wait. */
export function isGateOpen({ access }: ServiceContext, group: GroupId | null, credentials: Credentials): boolean {
  return access.freshness.hasCaughtUp(group ?? groupZero) && access.trust?.mayHaveEnded(credentials) !== true;
}

/**
 * Whether the changes for a running watch must pass the gate after they were read. The end of a CA is an entry of
 * `default`, so a node that has missed it may still get the later changes of other spaces. Conversely, the host of a space
 * may have missed a revocation that this node knows.
 */
export function mustConfirmChanges({ access, group }: ServiceContext, credentials: Credentials): boolean {
  if (group === groupZero) return false;
  return access.trust?.mayHaveEnded(credentials) === true || access.revoked.check(credentials) !== null;
}

/**
 * Holds a message of an open stream, of the size `bytes`, at the gate. Resolves to null if it may pass. Unlike a request,
 * the message was authorized before it waited, so the caller's token is checked again.
 */
export function holdMessage(
  context: ServiceContext,
  caller: Caller,
  bytes: number,
  timeoutMs = confirmTimeoutMs,
): Promise<ProaError | null> {
  const groupOf = (): GroupId => context.group;
  const { credentials } = caller;
  const request = { kind: "read", credentials, groupOf, timeoutMs, bytes, failsFast: false } as const;
  return new Promise(
    (resolve) =>
      void holdUntilCaughtUp(context, request, (error) => resolve(error ?? context.access.checkSecret(caller))),
  );
}

/** Calls `done` once, with null when the node has caught up, or with an error. Returns a function that cancels. */
export function holdUntilCaughtUp(
  { node, clock, access: { freshness, trust, revoked } }: ServiceContext,
  { kind, credentials, groupOf, timeoutMs, bytes, failsFast }: GatedRequest,
  done: (error: ProaError | null) => void,
): () => void {
  const arrivedAt = clock.now();
  const group = (): GroupId => groupOf() ?? groupZero;
  const hasCaughtUp = (): boolean => freshness.hasCaughtUp(group());
  const isConfirmed = (): boolean => trust?.mayHaveEnded(credentials) !== true || freshness.isConfirmedSince(arrivedAt);
  const cannotCatchUp = (): boolean => {
    const { removed, awaitsRefill, leader } = node.view(groupZero);
    return removed || (awaitsRefill === true && leader === null) || node.health.outOfService !== null;
  };
  if ((failsFast && (!hasCaughtUp() || node.view(groupZero).leader === null)) || cannotCatchUp()) {
    done(notCaughtUpError(kind, { node, group: group() }, 0));
    return () => undefined;
  }
  const knowsSpaces = (): boolean => groupOf() !== null || freshness.isConfirmedSince(arrivedAt);
  const isReady = (): boolean =>
    (hasCaughtUp() && ((isConfirmed() && knowsSpaces()) || freshness.isCutOff)) || cannotCatchUp();
  const end = (outcome: WaitOutcome): void => {
    if (!hasCaughtUp() || outcome === "overloaded" || outcome === "stopping")
      done(waitError(kind, outcome, { node, group: group() }, timeoutMs));
    else if (!isConfirmed()) done(unconfirmedRotationError(node.id));
    else if (!knowsSpaces()) done(unconfirmedSpaceError(node.id));
    else done(trust?.admit(credentials) ?? revoked.check(credentials));
  };
  if (!isReady()) return freshness.hold({ isReady, deadline: arrivedAt + nodeTimeoutMs(timeoutMs), bytes, done: end });
  end("ready");
  return () => undefined;
}

function unconfirmedRotationError(id: NodeId): ProaError {
  const reason = `its credentials end with the old CA, and node ${id} reaches no leader to confirm that they are still valid`;
  return new ProaError("NO_LEADER", `Cannot serve the request: ${reason}`, {
    hint: "try another node, or use a certificate of the new CA",
  });
}

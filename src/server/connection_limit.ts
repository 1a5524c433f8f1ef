/** Bounds the clients of a node by its file descriptors and memory: closes idle connections, refuses new ones, and logs both. */
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import type { InputBudget } from "../net/http/input_budget.ts";
import { outputLimitsFor } from "../net/http/limits.ts";
import { OutputBudget } from "../net/http/output_budget.ts";
import type { ConnectionLimit, ServerRequest } from "../net/http/types.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import { errorResponse } from "../protocols/rest/request/responses.ts";
import { segmentDescriptorsMax, snapshotDescriptorsMax } from "../storage/mod.ts";
import type { Access } from "../service/access/access.ts";
import { groupZero } from "../service/group.ts";
import { peerHeader } from "../service/routing/leader_connections.ts";
import { forwardTargetOf } from "../service/routing/peer_http.ts";
import type { MemoryBudget } from "../lib/memory/mod.ts";

/** The minimum interval between warnings, so that clients cannot flood the log. Milliseconds. */
const warningIntervalMs = 60_000;

/** Enough time for the first request of a new connection. Milliseconds. */
const idleMsMin = 1000;

/** The log, a scheduled backup, name lookups and connections that are being rejected; then the files of all spaces. */
const descriptorsForFiles = 8 + segmentDescriptorsMax + snapshotDescriptorsMax;
/** Unidentified connections that the replicate port accepts before it closes the oldest. */
const descriptorsForUnknown = 16;
/** Replication connections to and from a peer, including undetected dead ones, and requests forwarded to it. */
const descriptorsForPeer = 7;
/** The reserve for requests that peers forward to this node: this many for each peer, or this share if it is more. */
const reserveForPeer = 4;
const reserveShare = 0.02;
/** With fewer clients an operator could not diagnose the node. */
const connectionsMin = 4;

export interface ConnectionLimitOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How many more files and connections the process could open when the service port began to listen. */
  readonly spareDescriptors: number;
  readonly memory: MemoryBudget;
  readonly input: InputBudget;
  readonly access: Access;
}

export function newConnectionLimit(
  options: ConnectionLimitOptions,
): ConnectionLimit & { readonly output: OutputBudget } {
  const { node, clock, logger, spareDescriptors, access } = options;
  const closed = { descriptors: 0, memory: 0, slow: 0 };
  let refused = 0;
  const share = Number.isFinite(spareDescriptors) ? Math.floor(spareDescriptors * reserveShare) : 0;
  const reserveSize = (): number => Math.max(share, reserveForPeer * (node.servers.length - 1));
  const connectionsMax = (): number => {
    const kept = descriptorsForFiles + descriptorsForUnknown + descriptorsForPeer * (node.servers.length - 1);
    return Math.max(connectionsMin, spareDescriptors - kept - reserveSize());
  };
  const logDescriptors = throttled(clock, () => {
    const reason =
      "the other file descriptors are kept for files and peers: raise the limit (ulimit -n) to serve more clients";
    logger.log("warn", "client connection limit reached", {
      connections: connectionsMax(),
      closed: closed.descriptors,
      refused,
      reason,
    });
  });
  const { holdings } = options.memory;
  const logMemory = throttled(clock, () => {
    const reason = "connections, streams and watches have used up their memory: raise the memory limit to serve more";
    const { bytes, refusals } = holdings;
    logger.log("warn", "client memory limit reached", { bytes, closed: closed.memory, refused: refusals, reason });
  });
  holdings.onRefusal = logMemory;
  const logSlow = throttled(clock, () =>
    logger.log("warn", "closing slow clients", { closed: closed.slow, reason: "too much output is unread" }),
  );
  const output = new OutputBudget(
    () => {
      closed.slow++;
      logSlow();
    },
    outputLimitsFor(options.memory.bytesMax),
    options.memory,
  );
  return {
    output,
    input: options.input,
    holdings,
    connectionsMax,
    idleMsMin,
    reserve: { size: reserveSize, isPeer: (request) => isPeer(request, access) },
    rejectionResponse(shortage) {
      if (shortage === "memory")
        return errorResponse({ node, group: groupZero }, holdings.refuse("accept the connection"));
      refused++;
      logDescriptors();
      return errorResponse(
        { node, group: groupZero },
        new ProaError(
          "OVERLOADED",
          `Cannot accept the connection: this node serves ${connectionsMax()} clients, the most that its file ` +
            "descriptor limit allows",
          {
            hint: "try another node, or raise the limit of this one (ulimit -n)",
          },
        ),
      );
    },
    onEvicted: (count, largest) =>
      logger.log("warn", "closing clients", { closed: count, largest, reason: "the process is near its memory limit" }),
    onIdleClosed(shortage) {
      closed[shortage]++;
      if (shortage === "memory") logMemory();
      else logDescriptors();
    },
  };
}

/** Skips the calls of `warn` within {@link warningIntervalMs} of the last one. */
function throttled(clock: Clock, warn: () => void): () => void {
  let warnedAt = -Infinity;
  return () => {
    if (clock.now() < warnedAt + warningIntervalMs) return;
    warnedAt = clock.now();
    warn();
  };
}

/** With authentication enabled, a peer must show a token that only nodes issue. Without it, the header is trusted. */
export function isPeer(request: ServerRequest, access: Access): boolean {
  const { headers } = request;
  if (!headers.has(peerHeader) && forwardTargetOf(headers) === undefined) return false;
  if (!access.rules.enabled) return true;
  const token = (headers.get(peerHeader) ?? headers.get("authorization") ?? "").replace(/^Bearer /, "");
  const { identity } = access.callerOfDelegationToken(token, access.callerOf(request));
  return identity.kind === "node" || (identity.kind === "user" && identity.isForwarded === true);
}

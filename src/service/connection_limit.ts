/** Bounds the clients of a node by its file descriptors: closes idle connections, refuses new ones, and logs both. */
import type { ConnectionLimit } from "../net/http/types.ts";
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import type { Clock, NodeService } from "../node/mod.ts";
import { groupZero } from "./group.ts";
import { errorResponse } from "../protocols/rest/request/responses.ts";

/** How often a full node logs that it is full, since clients can connect faster than a log should grow. Milliseconds. */
const quietMs = 60_000;

/** Enough time for the first request of a new connection. Milliseconds. */
const idleMsMin = 1000;

/** What a node opens besides its peers' connections: its log, snapshots that are written and read, name lookups, and refusals. */
const descriptorsForFiles = 12;
/** Connections of unknown senders that the replicate port accepts before it closes the first of them. */
const descriptorsForUnknown = 16;
/** Connections to and from each peer, with those that are dead and not noticed yet, and the requests that are handed to it. */
const descriptorsForPeer = 7;
/** With fewer clients nothing could ask the node what is wrong. */
const connectionsMin = 4;

export interface ConnectionLimitOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How many more files and connections the process could open when the service port began to listen. */
  readonly spareDescriptors: number;
  /** How many clients are connected to other ports of this node, which take of the same. */
  readonly clientsElsewhere?: (() => number) | undefined;
}

export function newConnectionLimit(options: ConnectionLimitOptions): ConnectionLimit {
  const { node, clock, logger, spareDescriptors, clientsElsewhere = () => 0 } = options;
  const counts = { closed: 0, refused: 0 };
  let loggedAt = -Infinity;
  const connectionsMax = (): number => {
    const kept = descriptorsForFiles + descriptorsForUnknown + descriptorsForPeer * (node.servers.length - 1);
    return Math.max(connectionsMin, spareDescriptors - kept - clientsElsewhere());
  };
  const log = (): void => {
    if (clock.now() < loggedAt + quietMs) return;
    loggedAt = clock.now();
    const reason =
      "the other file descriptors are kept for files and peers: raise the limit (ulimit -n) to serve more clients";
    logger.log("warn", "no room for more clients", { connections: connectionsMax(), ...counts, reason });
  };
  return {
    connectionsMax,
    idleMsMin,
    refuse() {
      counts.refused++;
      log();
      return errorResponse(
        { node, group: groupZero },
        new ProaError(
          "OVERLOADED",
          `Cannot take the connection: this node serves ${connectionsMax()} clients, all that it has file descriptors for`,
          {
            hint: "ask another node, or raise the limit of this one (ulimit -n)",
          },
        ),
      );
    },
    closedIdle() {
      counts.closed++;
      log();
    },
  };
}

/** Rejects start-up settings that contradict the data directory, and warns about unsafe settings. */
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { formatHostPort, type HostPort } from "../api/server_list.ts";
import type { Node } from "../store/groups/mod.ts";
import { membersOf } from "../raft/mod.ts";
import { hasIdentity } from "../storage/mod.ts";
import { isLoopback } from "../transport/mod.ts";
import { notListed } from "./addresses.ts";
import type { NodeSettings } from "./settings.ts";

/** A new node must be configured with the cluster that it belongs to. */
export function requireClusterSettings(settings: NodeSettings): void {
  const { data, servers, join, id } = settings;
  if (join !== null || hasIdentity(data)) return; // a corrupt identity is rejected when the directory is opened
  if (servers.length > 0) {
    if (!servers.some((server) => server.id === id)) throw notListed(id, servers);
    return;
  }
  throw new ProaError("USAGE", `Cannot start node ${String(id)}: ${data} is new, and no cluster was specified`, {
    hint: "specify all nodes of a new cluster with --servers, or a running one with --join host:port",
  });
}

/**
 * Rejects a server list that differs from the initial membership, which is probably a typo. After a membership change,
 * the list only supplies addresses, and the log determines the members.
 */
export function rejectMembershipMismatch(node: Pick<Node, "inspect">, { id, servers, data }: NodeSettings): void {
  const { memberships } = node.inspect(0).log;
  const members = membersOf(memberships.current);
  const listed = servers.map((server) => server.id);
  const isInitialMembership = memberships.changedIndex === 0 && members.length > 0;
  if (!isInitialMembership || listed.length === 0 || members.join() === listed.join()) return;
  throw new ProaError(
    "DATA_FOREIGN",
    `Cannot start node ${String(id)}: the server list names nodes ${listed.join(", ")}, but ${data} belongs to a cluster of ${members.join(", ")}`,
    { hint: "list exactly those nodes; only their addresses may change" },
  );
}

/** Warns that without a key, any host that can reach the replicate port can read and change all data. */
export function warnOfOpenPeerPort(replicate: HostPort, logger: Logger): void {
  if (isLoopback(replicate.host)) return;
  const reason = "without --cluster-key-file anyone who can reach the replicate port can read and change all data";
  logger.log("warn", "no cluster key", { replicate: formatHostPort(replicate), reason });
}

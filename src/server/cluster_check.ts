/**
 * Logs once per peer, with a suggested fix, if a node in the server list belongs to another cluster. Such nodes reject
 * each other's messages with any transport and key. Polls each node's service port until it responds.
 */
import type { PeerLinks } from "../service/routing/peer_links.ts";
import type { Security } from "../client/security.ts";
import type { Logger } from "../lib/logger.ts";
import type { Server } from "../raft/mod.ts";
import { systemClock } from "../runtime/system_clock.ts";
import { clusterView, type ClusterView } from "../demo/node_view.ts";

/** The delay before the first poll. It doubles after each attempt, up to the maximum. Milliseconds. */
const firstWaitMs = 1000;
const longestWaitMs = 30_000;

export interface ClusterCheckOptions {
  readonly self: number;
  readonly clusterId: string;
  readonly cluster: string;
  /** The currently known nodes. */
  readonly servers: () => readonly Server[];
  /** The links that carry requests to peers; null to use the network directly. */
  readonly links: PeerLinks | null;
  /** The TLS settings for the requests. Defaults to those of the process. */
  readonly security?: Security | undefined;
  /** The headers that authenticate this node. */
  readonly headers?: () => Readonly<Record<string, string>>;
  readonly logger: Logger;
}

/** Starts polling. Returns a function that stops it. */
export function checkClusters({
  headers = () => ({}),
  self,
  clusterId,
  cluster,
  servers,
  links,
  security,
  logger,
}: ClusterCheckOptions): () => void {
  const responded = new Set<string>();
  let waitMs = firstWaitMs;
  let isStopped = false;
  const checkServer = async ({ id, service }: Server): Promise<void> => {
    const serverKey = `${id} ${service}`;
    if (id === self || responded.has(serverKey)) return;
    const view = (): Promise<ClusterView | null> => clusterView(service, { security, headers: headers() });
    const other = await (links === null ? view() : links.ask(id, view).catch(() => null)); // partitioned: retried later
    if (other === null || isStopped) return;
    responded.add(serverKey);
    if (other.clusterId === clusterId) return;
    logger.log("error", `node ${id} belongs to another cluster`, {
      its_servers: listOf(other.servers),
      our_servers: listOf(servers()),
      change: mismatchHint(other, { cluster, servers: servers() }),
    });
  };
  const round = async (): Promise<void> => {
    await Promise.all(servers().map(checkServer));
    if (isStopped) return;
    waitMs = Math.min(2 * waitMs, longestWaitMs);
    cancel = systemClock.at(systemClock.now() + waitMs, () => void round());
  };
  let cancel = systemClock.at(systemClock.now() + waitMs, () => void round());
  return () => {
    isStopped = true;
    cancel();
  };
}

function mismatchHint(other: Omit<ClusterView, "clusterId">, ours: Omit<ClusterView, "clusterId">): string {
  const hasSameName = other.cluster === ours.cluster;
  const flags = hasSameName
    ? "--servers"
    : `--servers and --cluster (it has ${other.cluster}, this one ${ours.cluster})`;
  return `give all nodes the same ${flags}, and start the one that was wrong with an empty --data directory`;
}

/** Formats the servers as a value for `--servers`. */
function listOf(servers: readonly Server[]): string {
  return servers.map(({ id, replicate, service }) => `${id},${replicate},${service}`).join(";");
}

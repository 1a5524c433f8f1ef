/**
 * Tells in the log when a node of our server list belongs to another cluster, once for each, and what to change: such nodes
 * refuse each other's messages, whichever transport and key they use. Asks each node at its service port until it has answered.
 */
import type { PeerLinks } from "../service/routing/peer_links.ts";
import type { Security } from "../client/security.ts";
import type { Logger } from "../lib/logger.ts";
import type { Server } from "../raft/mod.ts";
import { systemClock } from "../runtime/system_clock.ts";
import { clusterView, type ClusterView } from "../local/node_view.ts";

/** The wait before nodes are asked for the first time; it doubles each time up to the longest. Milliseconds. */
const firstWaitMs = 1000;
const longestWaitMs = 30_000;

export interface ClusterCheckOptions {
  readonly self: number;
  readonly clusterId: string;
  readonly cluster: string;
  /** All nodes as they are known now. */
  readonly servers: () => readonly Server[];
  /** What carries requests to them; null where that is just the network. */
  readonly links: PeerLinks | null;
  /** How they are spoken to; as the process does, where it is left out. */
  readonly security?: Security | undefined;
  /** What tells them who asks. */
  readonly headers?: () => Readonly<Record<string, string>>;
  readonly logger: Logger;
}

/** Begins to ask; returns what ends it. */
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
  const answered = new Set<string>();
  let waitMs = firstWaitMs;
  let isStopped = false;
  const ask = async ({ id, service }: Server): Promise<void> => {
    const place = `${id} ${service}`;
    if (id === self || answered.has(place)) return;
    const view = (): Promise<ClusterView | null> => clusterView(service, { security, headers: headers() });
    const other = await (links === null ? view() : links.ask(id, view).catch(() => null)); // cut off: asked again later
    if (other === null || isStopped) return;
    answered.add(place);
    if (other.clusterId === clusterId) return;
    logger.log("error", `node ${id} belongs to another cluster`, {
      its_servers: listOf(other.servers),
      our_servers: listOf(servers()),
      change: changeFor(other, { cluster, servers: servers() }),
    });
  };
  const round = async (): Promise<void> => {
    await Promise.all(servers().map(ask));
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

function changeFor(other: Omit<ClusterView, "clusterId">, ours: Omit<ClusterView, "clusterId">): string {
  const isNamed = other.cluster === ours.cluster;
  const what = isNamed ? "--servers" : `--servers and --cluster (it has ${other.cluster}, this one ${ours.cluster})`;
  return `give all nodes the same ${what}, and start the one that was wrong with an empty --data directory`;
}

/** As `--servers` takes it. */
function listOf(servers: readonly Server[]): string {
  return servers.map(({ id, replicate, service }) => `${id},${replicate},${service}`).join(";");
}

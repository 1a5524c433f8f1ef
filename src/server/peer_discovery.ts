/**
 * Decides which peers the transport connects to. The log alone is not enough: a node that is joining, or that was down
 * while members were added, has an old configuration that may not list the leader, and only the leader can update it.
 * While a node has no address of a leader, it therefore asks the nodes that it does know for their addresses.
 */
import { ProaError } from "../lib/errors.ts";
import { clusterViewIn } from "../local/node_view.ts";
import type { NodeService } from "../node/mod.ts";
import type { NodeId, Server } from "../raft/mod.ts";
import { systemClock } from "../runtime/system_clock.ts";
import type { PeerHttp } from "../service/routing/peer_http.ts";
import { parseAddress } from "./addresses.ts";

const intervalMs = 2000;

export class PeerDiscovery {
  private readonly discovered = new Map<NodeId, Server>();
  private cancelTimer: () => void = () => undefined;
  private isStopped = false;

  /** `joined` lists the members that the cluster reported to a joining node. Calls `setPeers` now and after each change. */
  constructor(
    private readonly node: NodeService,
    joined: readonly Server[],
    private readonly setPeers: (peers: readonly Server[]) => void,
  ) {
    this.add(joined);
    node.onChange((group) => {
      if (group === 0) setPeers(this.peers);
    });
  }

  start(http: PeerHttp): void {
    const { node } = this;
    const ask = async (peer: Server): Promise<void> => {
      const view = clusterViewIn(await http.get(peer, "/api/status", intervalMs));
      if (!this.isStopped && view?.clusterId === node.status(0).cluster_id) this.add(view.servers);
    };
    this.cancelTimer = systemClock.at(systemClock.now() + intervalMs, () => {
      const { leader, removed } = node.view(0);
      const isListed = node.servers.some(({ id }) => id === leader);
      if (!isListed && !removed) for (const peer of this.peers) void ask(peer);
      this.start(http);
    });
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTimer();
  }

  private add(servers: readonly Server[]): void {
    for (const server of servers.filter(hasValidAddresses)) this.discovered.set(server.id, server);
    this.setPeers(this.peers);
  }

  /** The node's own addresses take precedence over discovered ones. */
  private get peers(): readonly Server[] {
    const { node } = this;
    const { retired } = node.status(0).members;
    const known = new Set([...retired, ...node.servers.map(({ id }) => id)]);
    const unknown = [...this.discovered.values()].filter(({ id }) => !known.has(id));
    return [...node.servers, ...unknown].filter(({ id }) => id !== node.id);
  }
}

function hasValidAddresses(server: Server): boolean {
  try {
    parseAddress(server);
    return true;
  } catch (error) {
    if (error instanceof ProaError) return false;
    throw error;
  }
}

/**
 * Decides which peers the transport connects to and, with TLS, accepts. The log alone is not enough: a node that is
 * joining, or that was down while members were added, has an old configuration that may not list the leader, and only
 * the leader can update it. While a node has no address of a leader, it therefore asks the nodes that it does know.
 */
import { ProaError } from "../lib/errors.ts";
import { parseClusterView } from "../demo/node_view.ts";
import type { NodeId, RaftState, Server } from "../raft/mod.ts";
import { systemClock } from "../runtime/system_clock.ts";
import type { PeerHttp } from "../service/routing/peer_http.ts";
import type { TcpPeer } from "../transport/mod.ts";
import { parseAddress } from "./addresses.ts";

const intervalMs = 2000;

export interface DiscoveryOptions {
  readonly clusterId: string;
  /** The state of group 0. */
  readonly state: () => Readonly<RaftState>;
  /** The members that this node knows from its log and its settings. */
  readonly servers: () => readonly Server[];
  /** The members that the cluster reported to a joining node. */
  readonly joined: readonly Server[];
  readonly transport: { setPeers(peers: readonly TcpPeer[]): void };
}

/** Resolves to the JSON in which `peer` lists the members, or to null. Never rejects. */
export type QueryPeer = (peer: Server, timeoutMs: number) => Promise<unknown>;

export class PeerDiscovery {
  private readonly discovered = new Map<NodeId, Server>();
  private cancelTimer: () => void = () => undefined;
  private isStopped = false;

  constructor(private readonly options: DiscoveryOptions) {
    this.add(options.joined);
  }

  /** Passes the peers to the transport. Call it after each change of the configuration. */
  update(): void {
    this.options.transport.setPeers(this.peers.map((peer) => ({ id: peer.id, ...parseAddress(peer).replicate })));
  }

  start(queryPeer: QueryPeer): void {
    const { clusterId, state, servers } = this.options;
    const discoverFrom = async (peer: Server): Promise<void> => {
      const view = parseClusterView(await queryPeer(peer, intervalMs));
      if (!this.isStopped && view?.clusterId === clusterId) this.add(view.servers);
    };
    this.cancelTimer = systemClock.at(systemClock.now() + intervalMs, () => {
      const { leader, isRemoved } = state();
      const isListed = servers().some(({ id }) => id === leader);
      if (!isListed && !isRemoved) for (const peer of this.peers) void discoverFrom(peer);
      this.start(queryPeer);
    });
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTimer();
  }

  private add(servers: readonly Server[]): void {
    for (const server of servers.filter(hasValidAddresses)) this.discovered.set(server.id, server);
    this.update();
  }

  /** The node's own addresses take precedence over discovered ones. */
  private get peers(): readonly Server[] {
    const { id: self, membership } = this.options.state();
    const servers = this.options.servers();
    const known = new Set([...membership.retired, ...servers.map(({ id }) => id)]);
    const unknown = [...this.discovered.values()].filter(({ id }) => !known.has(id));
    return [...servers, ...unknown].filter(({ id }) => id !== self);
  }
}

/**
 * Asks a node of the store. The status needs a token, which a node cannot sign if it missed the entry that enabled
 * users. The route for joining nodes accepts its certificate or the fingerprint of its cluster key instead.
 */
export function queryStoreNode(http: PeerHttp, keyFingerprint: string | null): QueryPeer {
  const headers = { "x-proa-cluster-key": keyFingerprint ?? "none" };
  return async (peer, timeoutMs) =>
    (await http.get(peer, "/api/status", timeoutMs)) ??
    http
      .fetch(peer, "/v1/join/members", { method: "GET", headers, signal: AbortSignal.timeout(timeoutMs) })
      .then((response): Promise<unknown> => response.json())
      .catch(() => null); // an unreachable peer is reported elsewhere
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

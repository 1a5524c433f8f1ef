/** The connections over which requests are forwarded to leaders: one for each node that ever led, opened when it is first needed. */
import { RpcConnection } from "../../client/rpc/connection.ts";
import type { RpcOutcome } from "../../client/rpc/connection.ts";
import type { Security } from "../../client/security.ts";
import type { Clock, NodeService } from "../../node/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { RpcRequest } from "../../wire/mod.ts";
import type { Access } from "../access/access.ts";
import type { PeerLinks } from "./peer_links.ts";

/** How long a connection may take to open: well below what clients wait, so that the next leader can still be asked. Milliseconds. */
const connectTimeoutMs = 1000;

/** Lets a forwarding connection use the descriptors reserved for peers. It grants no permission. */
export const peerHeader = "x-proa-peer";

export interface LeaderConnectionsOptions {
  readonly access: Access;
  readonly node: NodeService;
  readonly clock: Clock;
  /** What is between this node and the others; null where that is just the network. */
  readonly links: PeerLinks | null;
  readonly security: Security;
}

export class LeaderConnections {
  private readonly access: Access;
  private readonly node: NodeService;
  private readonly clock: Clock;
  private readonly links: PeerLinks | null;
  private readonly security: Security;
  /** By endpoint, so that a node which moved is reached where it is now. */
  private readonly connections = new Map<string, RpcConnection>();

  constructor({ node, clock, links, security, access }: LeaderConnectionsOptions) {
    this.access = access;
    this.node = node;
    this.clock = clock;
    this.links = links;
    this.security = security;
  }

  /** Sends `request` to `leader`. `done` is called exactly once, within the time that the request names. */
  forward(leader: NodeId, request: Omit<RpcRequest, "requestId">, done: (outcome: RpcOutcome) => void): void {
    const server = this.node.servers.find(({ id }) => id === leader);
    if (server === undefined) done({ kind: "notSent", reason: "its address is not known" });
    else if (this.links === null) this.connection(server.service).request(request, done);
    else {
      const send = (sent: typeof request, answered: typeof done): void => {
        this.connection(server.service).request(sent, answered);
      };
      this.links.forward(leader, request, send, done);
    }
  }

  close(): void {
    for (const connection of this.connections.values()) connection.close();
  }

  private connection(endpoint: string): RpcConnection {
    const open = this.connections.get(endpoint);
    if (open !== undefined) return open;
    const { clock: timers, security } = this;
    const authorization = null; // each request says whose it is
    const headers = () => ({ [peerHeader]: this.access.headersFor()["authorization"] ?? "yes" });
    const connection = new RpcConnection({ endpoint, timers, connectTimeoutMs, security, authorization, headers });
    this.connections.set(endpoint, connection);
    return connection;
  }
}

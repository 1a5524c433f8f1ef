/**
 * The TCP connections of service ports and clients. A connection delivers in order, and waits while its link is cut. It
 * carries callbacks instead of bytes, because HTTP parsing is not simulated.
 */
import type { Random } from "../../../lib/random.ts";
import type { Timeline } from "../../world/timeline.ts";
import type { SimNetwork } from "../../world/network.ts";
import type { ServeOptions } from "../../../net/http/types.ts";
import type { AcceptedConnection } from "../../../net/http/ended_connections.ts";
import type { GrpcMethod } from "../../../net/http2/mod.ts";
import { type ClientConnection, PlainClient } from "../../../net/http/client_connection.ts";
import type { ClientMaterial } from "../../../net/tls/credentials.ts";
import type { ServiceTls } from "../../../service/access/tls.ts";
import { LinkSet, type Link } from "../../world/links.ts";
import type { Plan } from "../../run/plan.ts";
import { streamOf, happens, between } from "../../run/random_draws.ts";

/** A node or a client, from its start to its end. */
export class SimProcess {
  readonly connections = new Set<Connection>();
  /** The open ports. */
  readonly ports = new Map<number, Listener>();
  isAlive = true;
  /** The certificates for the connections that specify none; null for plain connections. */
  material: () => ClientMaterial | null = () => null;
  /** Null if its ports have no TLS. */
  tls: TlsServer | null = null;

  constructor(
    /** The id of its machine. */
    readonly id: number,
    readonly address: string,
    /** Runs a callback in the process, as soon as it is awake. */
    readonly deliver: (callback: () => void) => void,
  ) {}
}

/** What a port serves. */
export interface Listener {
  readonly options: ServeOptions;
  methods?: ReadonlyMap<string, GrpcMethod>;
  /** The connections that have presented a certificate. */
  readonly accepted: Set<AcceptedConnection>;
}

export interface TlsServer {
  readonly service: ServiceTls;
  /** Runs a handshake, and may close `connection` later. Null if the client does not trust the server. */
  acceptClient(client: ClientMaterial, address: string, connection: Closable): ClientConnection | null;
}

export interface Closable {
  readonly isClosed: boolean;
  /** Closes the connection, and notifies the code at both ends. */
  destroy(): void;
}

const retransmitMs = 200;
/** The handlers must deny the requests of a connection that is being shut down, so a shutdown takes long enough for some. */
const shutdownMs = 1000;

export class Sockets {
  /** The links that carry no connection, although the peer ports may be reachable. */
  readonly blocked = new LinkSet();
  /** The address of each host name. */
  readonly names = new Map<string, string>();
  /** The machines that have power, by address, each with its latest process. */
  readonly machines = new Map<string, SimProcess>();
  /** What must run when the simulation ends. A runtime keeps an abort signal with listeners alive, and so the whole run. */
  readonly disposals = new Set<() => void>();
  /** Called when a node responds to an HTTP request, or a gRPC method, without an error. */
  onServed: (method: string, path: string) => void = () => undefined;
  /** Called for each message in either direction, before it travels. */
  onSend: (connection: Connection) => void = () => undefined;
  private readonly random: Random;

  constructor(
    readonly timeline: Timeline,
    private readonly network: SimNetwork,
    private readonly plan: Plan,
    /** Whether a partition between two nodes affects their service ports too. */
    public sharesCuts: boolean,
  ) {
    this.random = streamOf(plan.seed, "sockets");
  }

  /** If the process was killed, the system closes its connections. After a power cut, nothing tells their peers. */
  end(process: SimProcess, cause: "killed" | "powerCut"): void {
    process.isAlive = false;
    process.ports.clear();
    if (cause === "powerCut") this.machines.delete(process.address);
    else for (const connection of process.connections) connection.endOf(process).close();
  }

  isCut(a: number, b: number): boolean {
    const has = (link: Link): boolean => this.blocked.has(link) || (this.sharesCuts && this.network.cuts.has(link));
    return has({ from: a, to: b }) || has({ from: b, to: a });
  }

  latencyMs(): number {
    const { spreadMs, loss } = this.network.conditions;
    const retransmissionMs = happens(this.random, loss) ? retransmitMs : 0;
    return (this.plan.delayMs + spreadMs) * between(this.random, 0.5, 1.5) + retransmissionMs;
  }

  transferMs(to: number, bytes: number): number {
    return bytes / (this.network.rates.get(to) ?? Infinity);
  }
}

/** One end of a connection. */
export class ConnectionEnd implements Closable {
  /** Called once if the other end closes or resets the connection. */
  onClose: (code: "ECONNRESET" | "ECONNREFUSED" | "ENOTFOUND") => void = () => undefined;
  /** Called when this end has closed for any reason. */
  onGone: () => void = () => undefined;
  /** Whether a shutdown closes the connection without waiting for its requests. */
  isWebSocket = false;
  isClosed = false;
  peer: ConnectionEnd | null = null;
  /** What has crossed the network, or would have if the link were not cut. */
  private readonly arrived: (() => void)[] = [];
  private lastArrival = 0;

  constructor(
    private readonly connection: Connection,
    readonly process: SimProcess,
  ) {
    process.connections.add(connection);
  }

  /** Runs `receive` at the other end. */
  send(bytes: number, receive: () => void): void {
    const { peer } = this;
    const { sockets, isSilent } = this.connection;
    if (this.isClosed || peer === null || isSilent) return;
    const { timeline } = sockets;
    if (bytes > 0) sockets.onSend(this.connection);
    const start = Math.max(this.lastArrival, timeline.now + sockets.latencyMs());
    this.lastArrival = start + sockets.transferMs(peer.process.id, bytes);
    timeline.at(this.lastArrival, () => this.arrived.push(receive) === 1 && this.flush(peer));
  }

  close(): void {
    this.send(0, () => this.peer?.fail("ECONNRESET"));
    this.isClosed = true;
    this.process.connections.delete(this.connection);
    this.onGone();
  }

  destroy(): void {
    this.close();
    this.process.deliver(() => this.onClose("ECONNRESET"));
  }

  fail(code: Parameters<ConnectionEnd["onClose"]>[0]): void {
    if (this.isClosed || !this.process.isAlive) return;
    this.isClosed = true;
    this.process.connections.delete(this.connection);
    this.onGone();
    this.process.deliver(() => this.onClose(code));
  }

  private flush(peer: ConnectionEnd): void {
    const { sockets, isSilent } = this.connection;
    const { process } = peer;
    if (isSilent) return;
    if (sockets.isCut(this.process.id, process.id) || !sockets.machines.has(process.address)) {
      const isAbandoned = !this.process.isAlive || (this.isClosed && !process.isAlive);
      if (!isAbandoned) sockets.timeline.after(retransmitMs, () => this.flush(peer));
    } else if (!process.isAlive) this.fail("ECONNRESET");
    else for (const receive of this.arrived.splice(0)) process.deliver(() => peer.isClosed || receive());
  }
}

export class Connection {
  readonly client: ConnectionEnd;
  /** A silent connection delivers nothing any more, not even its end, as after a firewall has forgotten it. */
  isSilent = false;

  /** Resolves the host of `endpoint` once, and connects. `onOpen` runs in the client. */
  constructor(
    readonly sockets: Sockets,
    process: SimProcess,
    endpoint: string,
    onOpen: (server: ConnectionEnd, listener: Listener, identity: ClientConnection) => void,
    material: ClientMaterial | null = null,
  ) {
    const { timeline } = sockets;
    const client = (this.client = new ConnectionEnd(this, process));
    const [host = "", port] = endpoint.split(":");
    const address = sockets.names.get(host);
    const dial = (): void => {
      if (client.isClosed || !process.isAlive || this.isSilent) return;
      if (address === undefined) return client.fail("ENOTFOUND");
      const target = sockets.machines.get(address);
      if (target === undefined || sockets.isCut(process.id, target.id)) return void timeline.after(1000, dial);
      const listener = target.ports.get(Number(port));
      if (listener === undefined) return client.fail("ECONNREFUSED");
      const server = new ConnectionEnd(this, target);
      const presented = material ?? process.material();
      const identity =
        target.tls === null || presented === null
          ? new PlainClient(() => process.address)
          : target.tls.acceptClient(presented, process.address, server);
      if (identity === null) {
        server.close();
        return client.fail("ECONNREFUSED");
      }
      if (identity.certificate !== null) track(listener, server, identity, timeline);
      [client.peer, server.peer] = [server, client];
      process.deliver(() => client.isClosed || onOpen(server, listener, identity));
    };
    timeline.after(2 * sockets.latencyMs(), dial);
  }

  endOf(process: SimProcess): ConnectionEnd {
    return this.client.process === process || this.client.peer === null ? this.client : this.client.peer;
  }
}

function track({ accepted }: Listener, server: ConnectionEnd, client: ClientConnection, timeline: Timeline): void {
  const destroy = (): void => {
    if (!server.isClosed && server.process.isAlive) server.destroy();
  };
  const finish = (): void => {
    if (server.isWebSocket) timeline.after(shutdownMs, destroy);
  };
  const connection = { client, finish, destroy };
  accepted.add(connection);
  server.onGone = () => void accepted.delete(connection);
}

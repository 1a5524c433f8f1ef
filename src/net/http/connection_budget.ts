/** Decides which connections get a file descriptor. All ports that have the same limit share one budget. */
import { catchInternalErrors } from "./failure_boundary.ts";
import type { HttpConnection } from "./connection.ts";
import type { ServerResponse } from "./response.ts";
import type { ConnectionLimit, ServerRequest } from "./types.ts";

/** Connections beyond the limit that may be open at once. The oldest is closed to make room for the next. */
const excessConnectionsMax = 8;
/** How long such a connection has to prove that it comes from another node. */
const identifyTimeoutMs = 1000;

const budgets = new WeakMap<ConnectionLimit, ConnectionBudget>();

export class ConnectionBudget {
  /** Both sets are ordered by the end of the last response, oldest first. */
  private readonly clients = new Set<HttpConnection>();
  private readonly peers = new Set<HttpConnection>();
  private readonly excess = new Map<HttpConnection, ReturnType<typeof setTimeout>>();

  private constructor(private readonly limit: ConnectionLimit) {}

  static of(limit: ConnectionLimit): ConnectionBudget {
    const budget = budgets.get(limit) ?? new ConnectionBudget(limit);
    budgets.set(limit, budget);
    return budget;
  }

  add(connection: HttpConnection): void {
    if (this.join(connection, this.clients, this.limit.connectionsMax())) return;
    const [oldest] = this.excess.keys();
    if (oldest !== undefined && this.excess.size >= excessConnectionsMax) {
      this.reject(oldest);
      oldest.destroy();
    }
    this.excess.set(
      connection,
      setTimeout(
        catchInternalErrors(() => this.reject(connection)),
        identifyTimeoutMs,
      ),
    );
  }

  /** Returns the rejection for a request on an excess connection, or null. `request` is null for HTTP/2. */
  admit(connection: HttpConnection, request: ServerRequest | null): ServerResponse | null {
    if (!this.excess.has(connection)) return null;
    const { reserve } = this.limit;
    clearTimeout(this.excess.get(connection));
    const isAdmitted =
      this.join(connection, this.clients, this.limit.connectionsMax()) ||
      (request !== null && reserve?.isPeer(request) === true && this.join(connection, this.peers, reserve.size()));
    if (!isAdmitted) return this.limit.rejectionResponse();
    this.excess.delete(connection);
    return null;
  }

  touch(connection: HttpConnection): void {
    if (this.clients.delete(connection)) this.clients.add(connection);
    else if (this.peers.delete(connection)) this.peers.add(connection);
  }

  delete(connection: HttpConnection): void {
    clearTimeout(this.excess.get(connection));
    this.excess.delete(connection);
    this.clients.delete(connection);
    this.peers.delete(connection);
  }

  private reject(connection: HttpConnection): void {
    if (connection.isOpen) connection.finish(this.limit.rejectionResponse());
  }

  private join(connection: HttpConnection, pool: Set<HttpConnection>, sizeMax: number): boolean {
    if (pool.size >= sizeMax && !this.closeIdle(pool)) return false;
    pool.add(connection);
    return true;
  }

  private closeIdle(pool: ReadonlySet<HttpConnection>): boolean {
    const since = performance.now() - this.limit.idleMsMin;
    for (const connection of pool) {
      if ((connection.idleSince ?? Infinity) > since) continue;
      connection.finish(null);
      connection.destroy();
      this.limit.onIdleClosed();
      return true;
    }
    return false;
  }
}

/** Closes the connections of a port whose client certificates have ended. Real and simulated ports share it. */
import type { ClientConnection } from "./client_connection.ts";
import type { Revocations } from "./types.ts";

export interface AcceptedConnection {
  readonly client: ClientConnection;
  /** Starts an orderly shutdown, which waits for running requests. */
  finish(response: null): void;
  destroy(): void;
}

/** `connections` must always hold the open connections of the port. Returns a function that stops the checks. */
export function closeEndedConnections(revocations: Revocations, connections: Iterable<AcceptedConnection>): () => void {
  return revocations.onRevoked(() => {
    for (const connection of connections) {
      if (!revocations.isRevoked(connection.client)) continue;
      connection.finish(null);
      if (revocations.isOverdue(connection.client)) connection.destroy();
    }
  });
}

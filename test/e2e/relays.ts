/** A relay before each node of a cluster. Its clients learn only of other relays, so they cannot avoid them. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import type { ProcessCluster } from "../cluster/process_cluster.ts";

export class Relays {
  /** The endpoint of each node's relay, by the node's own endpoint. */
  private readonly endpoints = new Map<string, string>();
  private readonly disposals = new DisposableStack();
  private isSilent = false;

  static async start(cluster: ProcessCluster): Promise<Relays> {
    const relays = new Relays();
    for (const id of cluster.ids) {
      const server = createServer({ noDelay: true }, (client) => relays.relay(client, cluster.portsOf(id).service));
      await once(server.listen(0, "127.0.0.1"), "listening");
      relays.disposals.defer(() => server.close());
      const [own, relayed] = [cluster.endpoint(id), `127.0.0.1:${server.address().port}`];
      if (own.length !== relayed.length) throw new Error("a port of another length would break the responses");
      relays.endpoints.set(own, relayed);
    }
    return relays;
  }

  /** The relay of the first node. */
  get endpoint(): string {
    return this.endpoints.values().next().value;
  }

  /** Drops all further bytes without closing a connection, like a cable that is cut. */
  fallSilent(): void {
    this.isSilent = true;
  }

  [Symbol.dispose](): void {
    this.disposals.dispose();
  }

  private relay(client: Socket, port: number): void {
    const node = connect({ host: "127.0.0.1", port, noDelay: true });
    for (const socket of [client, node]) {
      this.disposals.defer(() => socket.destroy());
      socket.on("error", () => undefined);
      socket.on("close", () => this.isSilent || (socket === client ? node : client).destroy());
    }
    client.on("data", (bytes) => this.isSilent || node.write(bytes));
    node.on("data", (bytes) => {
      let text = bytes.toString("latin1");
      for (const [own, relayed] of this.endpoints) text = text.replaceAll(own, relayed);
      if (!this.isSilent) client.write(text, "latin1");
    });
  }
}

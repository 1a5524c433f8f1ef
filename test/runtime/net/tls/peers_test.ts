/** TLS between nodes: transport conformance, rejected peers, and plaintext peers. */
import { describe, expect, test } from "bun:test";
import { connect, type TLSSocket } from "node:tls";
import type { Logger } from "../../../../src/lib/logger.ts";
import { PeerTls } from "../../../../src/net/tls/peer_tls.ts";
import type { TlsMaterial } from "../../../../src/net/tls/credentials.ts";
import type { TcpTransport } from "../../../../src/transport/mod.ts";
import { freePort } from "../../../helpers/free_port.ts";
import { collect, transportConformance } from "../../../transport/conformance.ts";
import { frameOf, heartbeat } from "../../../transport/frames.ts";
import { host, tcpNode, until, type TcpNodeOptions } from "../../../transport/tcp_world.ts";
import { days, exchangeable, localNode, TestAuthority } from "../../../net/tls/certificates.ts";

const authority = await TestAuthority.make();
const node = await authority.issue("node", localNode);

interface PeerOptions {
  readonly material?: TlsMaterial;
  readonly acceptsPlain?: boolean;
  readonly logger?: Logger;
}

function tlsOf({
  material = node,
  acceptsPlain = false,
  logger = { log: () => undefined },
}: PeerOptions = {}): PeerTls {
  const paths = { ca: "ca.crt", cert: "node.crt", key: "node.key" };
  return new PeerTls({ credentials: exchangeable(material), paths, acceptsPlain, logger });
}

transportConformance("TCP with TLS", async ({ clusterIdOf1 }) => {
  const ports = { 1: await freePort(), 2: await freePort() };
  const transports = {
    1: tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, clusterId: clusterIdOf1, tls: tlsOf() }),
    2: tcpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, tls: tlsOf() }),
  };
  await transports[1].listen();
  await transports[2].listen();
  await until(() => transports[1].connected(2) && transports[2].connected(1));
  return {
    transports,
    until,
    bytesOf: frameOf,
    inject: (to, bytes) => {
      const socket = connect({ host, port: ports[to], ...node }, () => socket.end(bytes));
      socket.on("error", () => undefined);
    },
    close: () => {
      transports[1].close();
      transports[2].close();
    },
  };
});

type Ports = Readonly<Record<1 | 2, number>>;

/** Runs nodes 1 and 2, which know each other. */
async function withPair(
  options: Readonly<Record<1 | 2, Partial<TcpNodeOptions>>>,
  run: (one: TcpTransport, two: TcpTransport, ports: Ports) => Promise<void>,
): Promise<void> {
  const ports = { 1: await freePort(), 2: await freePort() };
  const one = tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, ...options[1] });
  const two = tcpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, ...options[2] });
  await one.listen();
  await two.listen();
  try {
    await run(one, two, ports);
  } finally {
    one.close();
    two.close();
  }
}

async function expectMeeting(one: TcpTransport, two: TcpTransport): Promise<void> {
  for (const [from, to, at] of [
    [one, two, 2],
    [two, one, 1],
  ] as const) {
    const received = collect(to);
    await until(() => {
      from.send([{ ...heartbeat({ to: at, round: 1 }), from: at === 2 ? 1 : 2 }]);
      return received.length > 0;
    });
  }
}

/** Sends a heartbeat of node 1 to node 2 with the certificate in `material`. */
function sendAs(material: TlsMaterial, port: number): TLSSocket {
  const socket = connect({ host, port, ...material }, () => socket.write(frameOf(heartbeat({ to: 2, round: 1 }))));
  return socket.on("error", () => undefined).resume();
}

/** A logger, and the reasons of its warnings. */
function listening(): { readonly logger: Logger; readonly reasons: string[] } {
  const reasons: string[] = [];
  return {
    reasons,
    logger: { log: (level, _event, fields) => void (level === "warn" && reasons.push(String(fields?.reason))) },
  };
}

describe("nodes with TLS", () => {
  test("a node that is migrating to TLS connects to plaintext, migrating and TLS-only peers", async () => {
    const change = tlsOf({ acceptsPlain: true });
    await withPair({ 1: { tls: change }, 2: {} }, expectMeeting);
    await withPair({ 1: { tls: change }, 2: { tls: tlsOf({ acceptsPlain: true }) } }, expectMeeting);
    await withPair({ 1: { tls: change }, 2: { tls: tlsOf() } }, expectMeeting);
  });

  test("the replication port rejects a client certificate", async () => {
    const { logger, reasons } = listening();
    const ada = await authority.issue("client", { commonName: "ada", hosts: ["127.0.0.1"] });
    await withPair({ 1: { tls: tlsOf({ material: ada }) }, 2: { tls: tlsOf(), logger } }, async (_one, two) => {
      await until(() => reasons.length > 0);
      expect(reasons[0]).toContain("the certificate of ada is for a client");
      expect(two.counters.messagesReceived).toBe(0);
    });
  });

  test("a peer is rejected if its certificate does not name its host", async () => {
    const { logger, reasons } = listening();
    const other = await authority.issue("node", { commonName: "node 9", hosts: ["10.0.0.9"] });
    await withPair({ 1: { tls: tlsOf({ material: other }) }, 2: { tls: tlsOf(), logger } }, async (one) => {
      await until(() => {
        one.send([heartbeat({ to: 2, round: 1 })]);
        return reasons.some((reason) => reason.includes("does not name 127.0.0.1"));
      });
      await until(() => reasons.some((reason) => reason.includes("is for 10.0.0.9, and not for 127.0.0.1")));
    });
  });

  test("a common name is accepted as host name only if the peer's server certificate has no SAN", async () => {
    const named = await authority.issue("node", { commonName: "localhost" });
    const byName = (one: TcpTransport, two: TcpTransport, ports: Ports): void => {
      one.setPeers([{ id: 2, host: "localhost", port: ports[2] }]);
      two.setPeers([{ id: 1, host: "localhost", port: ports[1] }]);
    };
    await withPair({ 1: { tls: tlsOf({ material: named }) }, 2: { tls: tlsOf() } }, (one, two, ports) => {
      byName(one, two, ports);
      return expectMeeting(one, two);
    });
    await withPair({ 1: { tls: tlsOf() }, 2: { tls: tlsOf() } }, async (one, two, ports) => {
      byName(one, two, ports);
      await until(() => two.connected(1));
      const socket = sendAs(named, ports[2]);
      await until(() => socket.closed || two.counters.messagesReceived > 0);
      socket.destroy();
      expect(two.counters.messagesReceived).toBe(0);
    });
  });

  test("an open connection is closed when its peer moves to another host or is removed", async () => {
    for (const after of [[{ id: 1, host: "127.0.0.2", port: await freePort() }], []]) {
      const two = { tls: tlsOf(), limits: { removalGraceMs: 0, drainTimeoutMs: 200 } };
      await withPair({ 1: { tls: tlsOf() }, 2: two }, async (_one, two, ports) => {
        const socket = sendAs(node, ports[2]);
        await until(() => two.counters.messagesReceived === 1);
        two.setPeers(after);
        await until(() => socket.closed);
      });
    }
  });

  test("an expired peer certificate is rejected, and its name and expiry time are logged", async () => {
    const { logger, reasons } = listening();
    const old = await authority.issue("node", { ...localNode, commonName: "node 1" }, days(-30, -3));
    await withPair({ 1: { tls: tlsOf({ material: old }) }, 2: { tls: tlsOf(), logger } }, async () => {
      await until(
        () => reasons.filter((reason) => /certificate of node 1 expired on .*, 3 days ago/.test(reason)).length > 1,
      );
    });
  });
});

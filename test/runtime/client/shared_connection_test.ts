/** Which requests of `fetchOnce` share a connection. */
import { expect, test } from "bun:test";
import { silentLogger } from "../../../src/lib/logger.ts";
import { ServerResponse } from "../../../src/net/http/response.ts";
import { listenWithTls } from "../../../src/net/tls/terminator.ts";
import { fetchOnce, type SingleRequest } from "../../../src/runtime/fetch_once.ts";
import { type CountingRelay, countingRelay } from "../../helpers/counting_relay.ts";
import { serve } from "../../helpers/runtime.ts";
import { exchangeable, TestAuthority } from "../../net/tls/certificates.ts";

const authority = await TestAuthority.make();
const node = await authority.issue("node", { commonName: "n", hosts: ["127.0.0.1", "db.example", "*.etcd"] });

type Send = (request?: Partial<SingleRequest>) => Promise<string>;

const routes = [
  { name: "plain HTTP", host: "127.0.0.1", tls: null },
  { name: "TLS", host: "127.0.0.1", tls: node },
  { name: "TLS to an address of a name", host: "db.example", tls: node, address: "127.0.0.1" },
  { name: "TLS with a short wildcard", host: "etcd-0.etcd", tls: node, address: "127.0.0.1" },
];

async function withServer(
  { host, tls, address }: (typeof routes)[number],
  body: (send: Send, relay: CountingRelay) => Promise<void>,
): Promise<void> {
  const server = serve({
    hostname: "127.0.0.1",
    port: 0,
    ...(tls !== null && { listen: listenWithTls({ credentials: exchangeable(node), logger: silentLogger }) }),
    fetch: () => Promise.resolve(new ServerResponse("ok")),
  });
  await server.bound;
  const relay = await countingRelay(server.port);
  const shared = { tls, address, method: "GET", headers: {}, signal: new AbortController().signal, mayShare: true };
  const send: Send = (request) =>
    fetchOnce(`http://${host}:${relay.port}/`, { ...shared, ...request }).then(
      (response) => response.text(),
      () => "failed",
    );
  await body(send, relay).finally(() => (relay[Symbol.dispose](), server.stop()));
}

for (const route of routes) {
  test(`reads over ${route.name} share a connection, and replace it once the server has closed it`, () =>
    withServer(route, async (send, relay) => {
      expect([await send(), await send(), await send(), relay.connections]).toEqual(["ok", "ok", "ok", 1]);
      relay.expire();
      expect([await send(), await send(), relay.connections]).toEqual(["ok", "ok", 2]);
    }));

  test(`a write over ${route.name} neither takes a shared connection nor leaves one`, () =>
    withServer(route, async (send, relay) => {
      await send();
      for (const method of ["PUT", "DELETE", "POST", "PATCH"]) {
        const before = relay.connections;
        expect([await send({ method }), await send({ method }), relay.connections]).toEqual(["ok", "ok", before + 2]);
      }
    }));
}

test("a read with other certificates does not take a shared connection", () =>
  withServer(routes[1], async (send) => {
    const stranger = await TestAuthority.make("a stranger");
    expect([await send(), await send({ tls: { ca: stranger.pair.cert } })]).toEqual(["ok", "failed"]);
  }));

/** A wildcard above a single label, as in the names of a StatefulSet. */
import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { ServerResponse } from "../../../../src/net/http/response.ts";
import type { ClientMaterial } from "../../../../src/net/tls/credentials.ts";
import { hostError } from "../../../../src/net/tls/host_match.ts";
import { listenWithTls } from "../../../../src/net/tls/terminator.ts";
import { currentRuntime } from "../../../../src/runtime/current.ts";
import { fetchOnce } from "../../../../src/runtime/fetch_once.ts";
import { openWebSocket } from "../../../../src/runtime/web_socket.ts";
import { exchangeable, TestAuthority } from "../../../net/tls/certificates.ts";

const authority = await TestAuthority.make();
const node = await authority.issue("node", { commonName: "n", hosts: ["*.Etcd", "*.1", "db.example"] });

test("a short wildcard stands for exactly one label of a name", () => {
  const certificate = new X509Certificate(node.cert).toLegacyObject();
  const matching = ["etcd-0.etcd", "ETCD-0.ETCD.", "db.example"];
  const others = ["etcd", ".etcd", "a.b.etcd", "a.etcd.org", "a.netcd", "a.example", "127.1", "127.0.0.1"];
  expect([...matching, ...others].filter((host) => hostError(host, certificate) === undefined)).toEqual(matching);
});

test("requests and WebSockets accept a short wildcard, and still check the host and the CA", async () => {
  const server = (await currentRuntime()).serve({
    hostname: "127.0.0.1",
    port: 0,
    listen: listenWithTls({ credentials: exchangeable(node), logger: silentLogger }),
    fetch: (_, upgrade) => Promise.resolve(upgrade({}) ?? new ServerResponse("ok")),
    webSocket: { messageBytesMax: 1, open: () => ({ message: () => undefined, close: () => undefined }) },
  });
  await server.bound;
  const outcomes = async (host: string, tls: ClientMaterial): Promise<readonly boolean[]> => {
    const endpoint = `${host}:${server.port}`;
    const options = { tls, address: "127.0.0.1" };
    const request = { ...options, method: "GET", headers: {}, signal: new AbortController().signal };
    const fetched = await fetchOnce(`http://${endpoint}/`, request).then(
      (response) => response.text(),
      () => null,
    );
    const socket = openWebSocket(endpoint, "/", options);
    const opened = await new Promise<boolean>((resolve) => {
      socket.onopen = () => resolve(true);
      socket.onclose = () => resolve(false);
    });
    socket.close();
    return [fetched === "ok", opened];
  };
  try {
    expect(await outcomes("etcd-0.etcd", node)).toEqual([true, true]);
    expect(await outcomes("etcd-0.example", node)).toEqual([false, false]);
    const stranger = await TestAuthority.make("a stranger");
    expect(await outcomes("etcd-0.etcd", { ca: stranger.pair.cert })).toEqual([false, false]);
  } finally {
    await server.stop();
  }
});

/** The JSON gateway over WebSockets. Tests that use `onEtcd` also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import { until } from "../../helpers/until.ts";
import { onEtcd, withEtcdNode } from "./etcd_cluster.ts";
import { JsonSocket } from "./json_socket.ts";
import { put, range } from "./kv_calls.ts";
import { enableUsers, post } from "./more_calls.ts";

const watchOf = (key: string, more = {}): object => ({ create_request: { key: btoa(key), ...more } });

test("watches are created and cancelled on an open WebSocket, with one text message for each response", () =>
  onEtcd(async (client) => {
    const socket = await JsonSocket.open(`${client.url}/v3/watch`);
    socket.send(watchOf("a"));
    expect(await socket.next()).toMatchObject({ result: { created: true } });
    await put(client, "a", "1");
    expect(await socket.next()).toMatchObject({ result: { events: [{ kv: { value: btoa("1") } }] } });
    socket.send({ cancel_request: {} });
    expect(await socket.next()).toMatchObject({ result: { canceled: true } });
    socket.raw.send(Buffer.from(JSON.stringify(watchOf("b")))); // a binary message
    expect(await socket.next()).toMatchObject({ result: { created: true, watch_id: "1" } });
    const large = "x".repeat(200_000);
    await put(client, "b", large);
    expect(await socket.next()).toMatchObject({ result: { events: [{ kv: { value: btoa(large) } }] } });
    socket.raw.close();
  }));

test("a lease is renewed repeatedly on one WebSocket", () =>
  onEtcd(async (client) => {
    const { ID } = await post(client, "lease/grant", { TTL: 60 });
    const socket = await JsonSocket.open(`${client.url}/v3beta/lease/keepalive`);
    for (let round = 0; round < 3; round++) {
      socket.send({ ID });
      expect(await socket.next()).toMatchObject({ result: { ID, TTL: "60" } });
    }
    socket.raw.close();
  }));

test("a unary call takes the first message, and the WebSocket closes after the response", () =>
  withEtcdNode(async (client) => {
    const call = async (path: string, ...requests: readonly object[]): Promise<unknown> => {
      const socket = await JsonSocket.open(`${client.url}/v3/${path}`);
      for (const request of requests) socket.send(request);
      expect(await socket.closed).toBe(1000);
      return socket.messages;
    };
    const puts = ["1", "2"].map((value) => ({ key: btoa("a"), value: btoa(value) }));
    expect(await call("kv/put", ...puts)).toMatchObject([{ header: {} }]);
    expect(await call("kv/range", { key: btoa("a") })).toMatchObject([{ kvs: [{ value: btoa("1"), version: "1" }] }]);
    expect(await call("kv/range", {})).toMatchObject([{ code: 3, message: "etcdserver: key is not provided" }]);
    expect(await call("watch", { create_request: 5 })).toMatchObject([{ code: 3 }]);
    expect(JSON.stringify(await call("maintenance/snapshot", {}))).toContain('"blob":"');
  }));

test.each(["nope", "[]", "null"])("a stream fails at once on the message %s, first or later", (text) =>
  withEtcdNode(async (client) => {
    for (const valid of [[], [watchOf("a")]]) {
      const socket = await JsonSocket.open(`${client.url}/v3/watch`);
      for (const request of valid) socket.send(request);
      socket.raw.send(text);
      await socket.closed;
      expect(JSON.stringify(socket.messages.at(-1))).toContain("is not a JSON object");
    }
  }),
);

test("a WebSocket that closes without a message makes no call", () =>
  withEtcdNode(async (client) => {
    const root = await enableUsers(client).then(() => tokenOf(client, "root"));
    const socket = await JsonSocket.open(`${client.url}/v3/auth/disable`, ["Bearer", root]);
    socket.raw.close();
    await socket.closed;
    await post(client, "auth/authenticate", { name: "root", password: "secret" });
    await expect(range(client, "a")).rejects.toThrow("user name is empty");
  }));

test("the token in the subprotocol determines the permissions of a WebSocket", () =>
  withEtcdNode(async (client) => {
    const app = await (await enableUsers(client))(client);
    const watch = async (key: string, protocols: readonly string[]): Promise<JsonSocket> => {
      const socket = await JsonSocket.open(`${client.url}/v3/watch`, protocols);
      socket.send(watchOf(key));
      return socket;
    };
    const bearer = ["Bearer", await tokenOf(client, "app")];
    const allowed = await watch("b", bearer);
    expect(allowed.raw.protocol).toBe("Bearer");
    await allowed.next();
    await put(app, "b", "1");
    expect(await allowed.next()).toMatchObject({ result: { events: [{ kv: { key: btoa("b") } }] } });
    for (const [socket, reason] of [
      [await watch("z", bearer), "permission denied"],
      [await watch("b", []), "user name is empty"],
      [await watch("b", ["Bearer", "wrong.1"]), "invalid auth token"],
    ] as const)
      expect(JSON.stringify(await socket.next())).toMatch(new RegExp(`"canceled":true,"cancel_reason":".*${reason}`));
    app.close();
  }));

test("a WebSocket that closes while it waits for a lock leaves the queue", () =>
  withEtcdNode(async (client) => {
    const contend = async (): Promise<JsonSocket> => {
      const socket = await JsonSocket.open(`${client.url}/v3/lock/lock`);
      socket.send({ name: btoa("l"), lease: (await post(client, "lease/grant", { TTL: 600 }))["ID"] });
      return socket;
    };
    const untilQueued = (count: number) => until(async () => (await range(client, "l/", "l0")).count === count);
    const { key } = await (await contend()).next();
    const leaving = await contend();
    await untilQueued(2);
    const staying = await contend();
    await untilQueued(3);
    leaving.raw.close();
    await untilQueued(2);
    await post(client, "lock/unlock", { key });
    expect(atob(String((await staying.next())["key"]))).toMatch(/^l\//);
  }));

test("events wait for a WebSocket that is not read, and then arrive in order", () =>
  withEtcdNode(async (client, { service }) => {
    const socket = await JsonSocket.open(`${client.url}/v3/watch`);
    socket.send(watchOf("a"));
    await socket.next();
    socket.raw.pause();
    for (let count = 0; count < 60; count++) await put(client, "a", "x".repeat(300_000));
    const { budget } = service.context.bodies;
    expect(budget.bytesLeft).toBeLessThan(budget.bytesMax); // the responses wait in the stream
    socket.raw.resume();
    const versions: number[] = [];
    while (versions.length < 60) {
      const { result } = (await socket.next()) as { result: { events: { kv: { version: string } }[] } };
      versions.push(...result.events.map(({ kv }) => Number(kv.version)));
    }
    expect(versions).toEqual(Array.from({ length: 60 }, (_, at) => at + 1));
  }));

test("a WebSocket is refused for an unknown origin or path, and closed for a large message or a stop", () =>
  withEtcdNode(async (client, _, server) => {
    const url = `${client.url}/v3/watch`;
    await expect(JsonSocket.open(url, [], { origin: "https://other.example" })).rejects.toThrow("403");
    await expect(JsonSocket.open(`${client.url}/v3/none`)).rejects.toThrow("404");
    const [large, open] = [await JsonSocket.open(url), await JsonSocket.open(url)];
    large.raw.send(" ".repeat(4 * 1024 * 1024));
    expect(await large.closed).toBe(1009);
    open.send(watchOf("a"));
    await open.next();
    await server.stop();
    expect(await open.closed).toBe(1001);
  }));

test("a WebSocket with the origin of the port itself is accepted", () =>
  withEtcdNode(async (client) => {
    const socket = await JsonSocket.open(`${client.url}/v3/watch`, [], { origin: client.url });
    socket.send(watchOf("a"));
    expect(await socket.next()).toMatchObject({ result: { created: true } });
    socket.raw.close();
  }));

async function tokenOf(client: Parameters<typeof post>[0], name: string): Promise<string> {
  return String((await post(client, "auth/authenticate", { name, password: "secret" }))["token"]);
}

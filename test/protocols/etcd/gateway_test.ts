/** The etcd API as JSON over HTTP/1.1. Tests that use `onEtcd` also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import { connect } from "node:net";
import { decodeMessage } from "../../../src/protocols/etcd/proto/binary.ts";
import { jsonOfMessage } from "../../../src/protocols/etcd/proto/json.ts";
import { ResponseHeader } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { type EtcdClient, onEtcd, realPort, withEtcdNode } from "./etcd_cluster.ts";
import { put, range } from "./kv_calls.ts";
import { until } from "../../helpers/until.ts";

/** The status of an answer and its body, without what differs between clusters. */
async function ask({ url }: EtcdClient, path: string, body: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(url + path, { method: "POST", ...(body !== "" && { body }), ...init });
  const text = withoutQuirks(await response.text())
    .replace(/"header":\{[^}]*\},?/, "")
    .replace(/"[a-z]+_revision":"\d+",/g, "");
  return `${response.status} ${text.trim()}`;
}

/** etcd adds spaces to its JSON, depending on the build, and has dropped the field `error`, which proa keeps for older clients. */
function withoutQuirks(text: string): string {
  if (realPort === 0) return text;
  return text
    .replaceAll(/, +(?=["{])/g, ",")
    .replace(/^\{"code":(\d+),"message":(".*")\}$/m, '{"error":$2,"message":$2,"code":$1}');
}

const refused = (status: number, code: number, message: string): string =>
  `${status} ${JSON.stringify({ error: message, message, code })}`;

test("the gateway accepts snake_case and camelCase JSON fields and responds with JSON", () =>
  onEtcd(async (client) => {
    const foo = btoa("foo");
    await ask(client, "/v3/kv/put", JSON.stringify({ key: foo, value: btoa("1") }));
    const previous = `{"prev_kv":{"key":"Zm9v","version":"1","value":"MQ=="}}`;
    expect(await ask(client, "/v3/kv/put", `{"key":"${foo}","value":"Mg==","prev_kv":true}`)).toBe(`200 ${previous}`);
    const found = `200 {"kvs":[{"key":"Zm9v","version":"2","value":"Mg=="}],"count":"1"}`;
    expect(await ask(client, "/v3/kv/range", `{"key":"${foo}","range_end":"Zm9w","sort_order":"DESCEND"}`)).toBe(found);
    expect(await ask(client, "/v3/kv/range", `{"key":"${foo}","rangeEnd":"Zm9w","limit":"1"}`)).toBe(found);
    expect(await ask(client, "/v3beta/kv/range", `{"key":"${foo}"}`)).toBe(found);
    expect(await ask(client, "/v3/lease/timetolive", `{"ID":4242}`)).toBe(`200 {"ID":"4242","TTL":"-1"}`);
  }));

test("an error response has the HTTP status of its gRPC code and etcd's message", () =>
  onEtcd(async (client) => {
    const noKey = refused(400, 3, "etcdserver: key is not provided");
    for (const body of ["", "{}", '{"key":""}']) expect(await ask(client, "/v3/kv/range", body)).toBe(noKey);
    const future = refused(400, 11, "etcdserver: mvcc: required revision is a future revision");
    expect(await ask(client, "/v3/kv/range", '{"key":"YQ==","revision":"999999999"}')).toBe(future);
    const noLease = "etcdserver: requested lease not found";
    expect(await ask(client, "/v3/lease/revoke", '{"ID":"4242"}')).toBe(refused(404, 5, noLease));
    expect(await ask(client, "/v3/lock/lock", '{"name":"YQ==","lease":4242}')).toBe(refused(500, 2, noLease));
    expect(await ask(client, "/v3/election/proclaim", "{}")).toBe(refused(500, 2, '"leader" field must be provided'));
    const noRoot = refused(400, 9, "etcdserver: root user does not exist");
    expect(await ask(client, "/v3/auth/enable", "{}")).toBe(noRoot);
    for (const body of ["{", "nonsense", "null", "[]", '{"key":5}', '{"key":"!"}', '{"limit":1.5}'])
      expect(await ask(client, "/v3/kv/range", body)).toMatch(/^400 \{"error":/);
    for (const method of ["GET", "PUT"])
      expect(await ask(client, "/v3/kv/range", "", { method })).toBe(refused(501, 12, "Method Not Allowed"));
    expect(await ask(client, "/v3/kv/range", "", { method: "OPTIONS" })).toBe("200 ");
    expect(await ask(client, "/v3/kv/none", "{}")).toMatch(/^404 /);
  }));

test("a stream returns one line per message", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "w", "1");
    const watch = { create_request: { key: btoa("w"), start_revision: String(revision) } };
    const leaving = new AbortController();
    const response = await fetch(`${client.url}/v3/watch`, {
      method: "POST",
      body: JSON.stringify(watch),
      signal: leaving.signal,
    });
    let text = "";
    const reader = response.body?.getReader();
    while (text.split("\n").length < 3) text += Buffer.from((await reader?.read())?.value ?? []).toString();
    expect(withoutQuirks(text)).toMatch(
      /^\{"result":\{"header":\{.*\},"created":true\}\}\n\{"result":.*"events":\[\{"kv":\{"key":"dw=="/,
    );
    leaving.abort();
    expect(await ask(client, "/v3/lease/keepalive", '{"ID":4242}')).toBe('200 {"result":{"ID":"4242"}}');
  }));

test("a stream fails if its first request is malformed", () =>
  withEtcdNode(async (client) => expect(await ask(client, "/v3/watch", "nonsense")).toMatch(/^[45]00 \{"error":/)));

test("the body null is an empty request, which etcd rejects as a syntax error instead", () =>
  withEtcdNode(async (client) =>
    expect(await ask(client, "/v3/kv/range", "null")).toBe(refused(400, 3, "etcdserver: key is not provided")),
  ));

test("a cluster ID stays unsigned when an encoded event is converted to JSON", () => {
  const header = decodeMessage(ResponseHeader, Uint8Array.of(8, ...Array<number>(9).fill(255), 1));
  expect(jsonOfMessage(ResponseHeader, header)).toEqual({ cluster_id: "18446744073709551615" });
});

test("a watch keeps its 64-bit ID, and a negative start revision is rejected", () =>
  onEtcd(async ({ url }) => {
    const create = async (request: object): Promise<unknown> => {
      const body = JSON.stringify({ create_request: { key: "YQ==", ...request } });
      const reader = (await fetch(`${url}/v3/watch`, { method: "POST", body })).body?.getReader();
      const first = await reader?.read();
      await reader?.cancel();
      return JSON.parse(Buffer.from(first?.value ?? []).toString()).result;
    };
    expect(await create({ watch_id: "9223372036854775807" })).toMatchObject({ watch_id: "9223372036854775807" });
    expect(await create({ start_revision: -1 })).toMatchObject({ watch_id: "-1", canceled: true });
  }));

const lock = `{"name":"${btoa("m")}"}`;
const queueLength = async (client: EtcdClient): Promise<number> => (await range(client, "m/", "m0")).count;

/** Takes the lock, and returns the request that gives it back. */
async function holdLock(client: EtcdClient): Promise<string> {
  const [, key = ""] = /"key":"([^"]+)"/.exec(await ask(client, "/v3/lock/lock", lock)) ?? [];
  return JSON.stringify({ key });
}

test("a client that disconnects while waiting for a lock is removed from the queue", () =>
  onEtcd(async (client) => {
    await holdLock(client);
    const leaving = new AbortController();
    const left = ask(client, "/v3/lock/lock", lock, { signal: leaving.signal }).catch(() => "left");
    await until("both are in the queue", async () => (await queueLength(client)) === 2);
    leaving.abort();
    expect(await left).toBe("left");
    await until("one is in the queue", async () => (await queueLength(client)) === 1);
  }));

/** Sends a call and closes the sending side. `began` resolves with the first bytes of the response. */
function callAndHalfClose({ url }: EtcdClient, path: string, body: string) {
  const socket = connect({ port: Number(new URL(url).port), host: "127.0.0.1", allowHalfOpen: true });
  socket.end(`POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  let text = "";
  socket.on("data", (bytes) => (text += bytes.toString())).on("error", () => undefined);
  return {
    began: new Promise((resolve) => socket.once("data", resolve)),
    response: new Promise<string>((resolve) => socket.on("close", () => resolve(text))),
  };
}

test("a call whose response has begun still returns valid JSON", () =>
  withEtcdNode(async (client) => {
    const unlock = await holdLock(client);
    const { began, response } = callAndHalfClose(client, "/v3/lock/lock", lock);
    await began;
    await until("both are in the queue", async () => (await queueLength(client)) === 2);
    await ask(client, "/v3/lock/unlock", unlock);
    const [, json = ""] = /(\{.*\})\r\n0\r\n\r\n$/.exec(await response) ?? [];
    expect(Object.keys(JSON.parse(json) as object)).toEqual(["header", "key"]);
  }));

for (const path of ["/v3/lock/lock", "/v3/election/campaign"]) {
  test(`a waiter of ${path} learns that its lease has ended, also after its response has begun`, () =>
    withEtcdNode(async (client) => {
      const unlock = await holdLock(client);
      const request = (lease: number): string => JSON.stringify({ name: btoa("m"), lease });
      for (const ID of [7, 8]) await ask(client, "/v3/lease/grant", JSON.stringify({ ID, TTL: 600 }));
      const waiting = ask(client, path, request(7));
      await until("two are in the queue", async () => (await queueLength(client)) === 2);
      const { began, response } = callAndHalfClose(client, path, request(8));
      await began;
      await until("three are in the queue", async () => (await queueLength(client)) === 3);
      for (const ID of [7, 8]) await ask(client, "/v3/lease/revoke", JSON.stringify({ ID }));
      await ask(client, "/v3/lock/unlock", unlock);
      const expired = refused(500, 2, "mutex: session is expired");
      expect(await waiting).toBe(expired);
      // Without the last chunk, a client that only checks the status cannot take the response for a success.
      expect(await response).toEndWith(`${expired.slice(4)}\r\n`);
    }));
}

test("waiters and streams are told that the server stops", () =>
  withEtcdNode(async (client, _node, server) => {
    await holdLock(client);
    const waiters = ["lock/lock", "election/campaign"].map((path) => ask(client, `/v3/${path}`, lock));
    const open = (path: string, body: string) => fetch(`${client.url}/v3/${path}`, { method: "POST", body });
    const streams = [await open("election/observe", lock), await open("watch", '{"create_request":{"key":"YQ=="}}')];
    await until("three are in the queue", async () => (await queueLength(client)) === 3);
    await server.stop();
    for (const waiter of waiters) expect(await waiter).toBe(refused(503, 14, "etcdserver: server stopped"));
    for (const stream of streams) expect((await stream.text()).split("\n").at(-2)).toContain("server stopped");
  }));

test("/health, /version and /metrics are compatible with etcd", () =>
  onEtcd(async (client) => {
    const get = (path: string): Promise<string> => ask(client, path, "", { method: "GET" });
    expect(await get("/health")).toBe('200 {"health":"true","reason":""}');
    const [server, cluster] = realPort === 0 ? ["3.6.6", "3.6.0"] : ["3.7.1", "3.7.0"];
    expect(await get("/version")).toBe(
      `200 {"etcdserver":"${server}","etcdcluster":"${cluster}","storage":"${cluster}"}`,
    );
    expect(await get("/metrics")).toMatch(/^200 # HELP \w+/);
    expect(await get("/none")).toBe("404 404 page not found");
    expect(await ask(client, "/version", "")).toBe("405 Method Not Allowed");
  }));

test("a metadata header is accepted with or without the Grpc-Metadata- prefix", () =>
  withEtcdNode(async (client) => {
    for (const name of ["proa-space", "Grpc-Metadata-proa-space"])
      expect(await ask(client, "/v3/kv/range", '{"key":"YQ=="}', { headers: { [name]: "none" } })).toBe(
        refused(404, 5, 'etcdserver: there is no space "none": proa space ls'),
      );
  }));

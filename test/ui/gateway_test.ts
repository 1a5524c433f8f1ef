/** The loopback server of `proa ui`, in front of nodes in this process. */
import { expect, test } from "bun:test";
import { Forwarder } from "../../cli/commands/ui/forwarder.ts";
import { Gateway } from "../../cli/commands/ui/gateway.ts";
import { Members } from "../../cli/commands/ui/members.ts";
import type { NodeReport } from "../../src/api/node_status.ts";
import { plainHttp } from "../../src/client/security.ts";
import { ServerResponse } from "../../src/net/http/response.ts";
import { sendRaw } from "../service/raw_client.ts";
import { basic, enableUsers, errorIn, send } from "../service/users.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { serve } from "../helpers/runtime.ts";
import type { ServeOptions } from "../../src/net/http/types.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";

interface Opened {
  readonly gateway: Gateway;
  readonly origin: string;
  readonly ticket: string;
}

const connect = (url: string, authorization: string | null): Promise<Forwarder> =>
  Forwarder.connect(
    () => ({ endpoints: [new URL(url).host], security: plainHttp, authorization }),
    systemPlatform.clock.now() + 30_000,
  );

async function withGateway(
  forwarder: Forwarder,
  use: (opened: Opened) => Promise<void>,
  runtime = { serve },
): Promise<void> {
  const gateway = await Gateway.start({
    runtime,
    port: 0,
    forwarder,
    demoSecret: null,
    certificate: () => Promise.resolve(null),
    onSignIn: () => undefined,
  });
  const { origin, hash } = new URL(gateway.newSignInUrl());
  await use({ gateway, origin, ticket: hash.replace("#ticket=", "") }).finally(() => gateway.stop());
}

async function signIn({ origin, ticket }: Opened): Promise<Record<string, string>> {
  const { answer } = await send(origin, "POST /session", { headers: { "x-proa-ticket": ticket } });
  return { "x-proa-session": String(answer["session"]) };
}

test("a ticket signs in once, and nothing is forwarded without a session", () =>
  withSingleNode(async (single) => {
    await enableUsers(single);
    await withGateway(await connect(single.url, basic("writer").authorization), async (opened) => {
      const { gateway, origin, ticket } = opened;
      const statusOf = async (call: string, headers = {}): Promise<number> =>
        (await send(origin, call, { headers })).status;
      for (const headers of [{}, { "x-proa-session": "" }, { "x-proa-session": ticket }, basic("root")])
        for (const call of [
          "GET /v1/auth",
          "PUT /v1/kv/app/a",
          "GET /nodes/1/v1/auth",
          "GET /session",
          "POST /session",
        ])
          expect(await statusOf(call, headers)).toBe(401);
      const page = await send(origin, "GET /?key=a");
      expect(String(page.answer["text"]).includes(ticket)).toBe(false);
      expect(page.headers.get("content-security-policy")).toContain("connect-src 'self' ;");

      const headers = await signIn(opened);
      expect(await statusOf("POST /session", { "x-proa-ticket": ticket })).toBe(401);
      expect(await statusOf("POST /session", { "x-proa-ticket": "" })).toBe(401);
      const replaced = new URL(gateway.newSignInUrl()).hash.replace("#ticket=", "");
      gateway.newSignInUrl();
      expect(await statusOf("POST /session", { "x-proa-ticket": replaced })).toBe(401);

      const auth = await send(origin, "GET /v1/auth", { headers: { ...headers, ...basic("root") } });
      expect(auth.answer["user"]).toBe("writer");
      expect(auth.headers.get("set-cookie")).toBe(null);
      expect(await statusOf("PUT /v1/kv/app/a", headers)).toBe(200);
      expect(await statusOf("PUT /v1/kv/app/a", { ...headers, "if-none-match": "*" })).toBe(412);
      expect(await statusOf("PUT /v1/kv/other", headers)).toBe(403);
    });
    const failure = await connect(single.url, basic("writer", "wrong").authorization).catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: "UNAUTHORIZED" });
  }));

test("the gateway rejects other hosts and origins, even with a session", () =>
  withSingleNode(async ({ url }) => {
    await withGateway(await connect(url, null), async (opened) => {
      const { host, port } = new URL(opened.origin);
      const statusOf = async (line: string, ...headers: readonly string[]): Promise<string> => {
        const request = [`${line} HTTP/1.1`, ...headers, "Connection: close", "", ""].join("\r\n");
        const response = await sendRaw(Number(port), Buffer.from(request));
        expect(/^access-control-/im.test(response)).toBe(false);
        return response.slice(9, 12);
      };
      const foreign = [
        [`Host: rebound.example:${port}`],
        [`Host: 127.0.0.1.example:${port}`],
        [`Host: ${host}`, "Origin: http://site.example"],
        [`Host: ${host}`, "Origin: http://127.0.0.1:1"],
        [`Host: ${host}`, "Origin: null"],
      ];
      for (const headers of foreign)
        expect(await statusOf("POST /session", ...headers, `X-Proa-Ticket: ${opened.ticket}`)).toBe("403");
      const session = `X-Proa-Session: ${(await signIn(opened))["x-proa-session"]}`;
      for (const headers of foreign)
        for (const line of ["GET /", "GET /v1/auth", "OPTIONS /v1/auth"])
          expect(await statusOf(line, ...headers, session)).toBe("403");
      // An SSH tunnel changes the port.
      expect(await statusOf("GET /v1/auth", "Host: localhost:1", "Origin: http://localhost:1", session)).toBe("200");
      for (const path of ["/rpc", "/metrics", `/nodes/${host}/v1/auth`, `//${host}/v1/auth`])
        expect(await statusOf(`GET ${path}`, `Host: ${host}`, session)).toBe("404");
      expect(await statusOf("GET /nodes/2/v1/auth", `Host: ${host}`, session)).toBe("502");
    });
  }));

test("the gateway fails over to other members, but repeats no write and writes to no other cluster", () =>
  inVirtualTime(async ({ cluster, world, follower: first, other: second }) => {
    const { process } = world.newClient("gateway");
    world.sockets.names.set("127.0.0.1", process.address);
    const serveVirtually = (options: ServeOptions) => {
      process.ports.set(8000, { options, accepted: new Set() });
      return { port: 8000, bound: Promise.resolve(), connections: 0, stop: () => Promise.resolve() };
    };
    const use = async (opened: Opened): Promise<void> => {
      const headers = await signIn(opened);
      const call = (line: string): ReturnType<typeof send> => send(opened.origin, line, { headers });
      expect((await call("GET /v1/nodes")).answer["asked"]).toBe(first.id);
      expect((await call(`GET /nodes/${second.id}/v1/nodes`)).answer["asked"]).toBe(second.id);

      let clusterId = first.node.clusterId;
      const writes: string[] = [];
      await cluster.setHandlers(first.id, {
        ...cluster.handlersOf(first.id),
        fetch({ method }) {
          if (method !== "GET") writes.push(clusterId);
          // Without these headers, the response to a write counts as lost.
          const identity = method === "GET" ? { "x-proa-node": "1", "x-proa-cluster": clusterId } : {};
          return Promise.resolve(new ServerResponse("{}", { headers: identity }));
        },
      });
      expect(errorIn((await call("PUT /v1/kv/lost")).answer).code).toBe("OUTCOME_UNKNOWN");
      expect((await call("GET /v1/kv/lost")).status).toBe(404);
      clusterId = "f".repeat(32);
      expect((await call(`PUT /nodes/${first.id}/v1/kv/a`)).status).toBe(502);
      expect((await call(`GET /nodes/${first.id}/v1/nodes`)).status).toBe(502);
      expect(writes).toEqual([first.node.clusterId]);
      await cluster.setHandlers(first.id, null);
      expect((await call("PUT /v1/kv/a")).status).toBe(200);
    };
    await withGateway(await connect(first.url, null), use, { serve: serveVirtually });
  }));

test("the gateway asks for a restart once the endpoints belong to another cluster", () =>
  withSingleNode(async ({ url, service }) => {
    const report = await (await fetch(`${url}/api/status`)).json();
    const reported: string[] = [];
    const connection = { endpoints: [new URL(url).host], security: plainHttp, authorization: null };
    const forwarder = await Forwarder.connect(
      () => connection,
      performance.now() + 30_000,
      (problem) => reported.push(problem?.message ?? ""),
    );
    const { port } = service;
    await service.stop();
    const clusterId = "f".repeat(32);
    const body = JSON.stringify({ ...(report as object), cluster_id: clusterId });
    const successor = serve({
      hostname: "127.0.0.1",
      port,
      fetch: () =>
        Promise.resolve(new ServerResponse(body, { headers: { "x-proa-node": "1", "x-proa-cluster": clusterId } })),
      webSocket: { messageBytesMax: 0, open: () => ({ message: () => undefined, close: () => undefined }) },
    });
    await withGateway(forwarder, async (opened) => {
      await successor.bound;
      const headers = await signIn(opened);
      for (const line of ["GET /v1/nodes", "GET /nodes/1/v1/nodes", "PUT /v1/kv/a"]) {
        const { status, answer } = await send(opened.origin, line, { headers });
        expect([line, status]).toEqual([line, 401]);
        expect(JSON.stringify(answer)).toContain("run proa ui again");
      }
      expect(reported.length).toBe(1);
    }).finally(() => successor.stop());
  }));

test("the member list follows added, removed and foreign nodes", async () => {
  const nodes = new Map<string, { readonly node_id: number; readonly cluster_id: string }>();
  let listed = [1, 2];
  for (const id of [1, 2, 3]) nodes.set(`host${id}:5001`, { node_id: id, cluster_id: "ours" });
  const members = new Members(
    { cluster_id: "ours", lineage: "ours" },
    () => ["host1:5001"],
    (endpoints) => {
      const servers = listed.map((id) => ({ id, service: `host${id}:5001` }));
      const replies = endpoints.map((endpoint) => {
        const report = nodes.has(endpoint)
          ? { ...nodes.get(endpoint), servers, commit_index: 1, removed: false }
          : null;
        return { endpoint, report: report as NodeReport | null, reason: "", rejection: null };
      });
      return Promise.resolve(replies);
    },
  );
  const refreshed = (): Promise<string> => members.refresh().then(() => members.endpointsOf(null).join());
  expect(await refreshed()).toBe("host1:5001,host2:5001");
  listed = [1, 3];
  expect(await refreshed()).toBe("host1:5001,host3:5001");
  nodes.delete("host1:5001");
  expect(await refreshed()).toBe("host3:5001,host1:5001");
  for (const foreign of [{ cluster_id: "other" }, { cluster_id: "ours", lineage: "theirs" }]) {
    nodes.set("host1:5001", { node_id: 1, ...foreign });
    expect(await refreshed()).toBe("host3:5001");
  }
});

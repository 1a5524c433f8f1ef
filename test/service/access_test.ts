/**
 * Checks access_table.txt against a real node, for each method of each route and each kind of frame. New routes are
 * included automatically, and this test fails until the table has their rows: run it with UPDATE=1.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "bun:test";
import { writeToken } from "../../src/auth/tokens.ts";
import { ByteWriter } from "../../src/lib/bytes/byte_writer.ts";
import {
  decodeError,
  decodeResponse,
  writeChanges,
  writeGet,
  writePut,
  writeRequestHeader,
} from "../../src/wire/mod.ts";
import { basic, enableUsers } from "./users.ts";
import { routesWith } from "../../src/protocols/rest/routes.ts";
import { withSingleNode, type TestNode } from "../cluster/single_node.ts";

const tablePath = new URL("access_table.txt", import.meta.url);

/** What is asked where a request without anything would be refused before its rights are looked at. */
const samples: Readonly<Record<string, { readonly path?: string; readonly body?: unknown }>> = {
  "GET /v1/kv/{key}": { path: "/v1/kv/app%2Fa" },
  "PUT /v1/kv/{key}": { path: "/v1/kv/app%2Fa", body: "1" },
  "DELETE /v1/kv/{key}": { path: "/v1/kv/app%2Fb" },
  "GET /v1/kv": { path: "/v1/kv?prefix=app/" },
  "PUT /v1/kv": { path: "/v1/kv?key=app/a", body: "1" },
  "DELETE /v1/kv": { path: "/v1/kv?prefix=app/b/" },
  "POST /v1/txn": { body: { then: [{ op: "put", key: "app/a", value: "1" }] } },
  "POST /v1/batch": { body: { ops: [{ op: "put", key: "app/a", value: "1" }] } },
  "POST /v1/leases": { body: { ttl: "1h" } },
  "GET /v1/leases/{id}": { path: "/v1/leases/7" },
  "DELETE /v1/leases/{id}": { path: "/v1/leases/8" },
  "POST /v1/leases/{id}/keep-alive": { path: "/v1/leases/7/keep-alive" },
  "GET /v1/history": { path: "/v1/history?key=app/a" },
  "GET /v1/deployments": { path: "/v1/deployments?prefix=app/" },
  "GET /v1/types": { path: "/v1/types?prefix=app/" },
  "GET /v1/document": { path: "/v1/document?prefix=app/" },
  "GET /v1/watch": { path: "/v1/watch?prefix=app/" },
  "GET /v1/users/{name}": { path: "/v1/users/writer" },
  "PATCH /v1/users/{name}": { path: "/v1/users/writer", body: {} },
  "DELETE /v1/users/{name}": { path: "/v1/users/none" },
  "GET /v1/roles/{name}": { path: "/v1/roles/writing" },
  "PATCH /v1/roles/{name}": { path: "/v1/roles/writing", body: {} },
  "DELETE /v1/roles/{name}": { path: "/v1/roles/none" },
  "GET /rpc": {},
  "POST /v1/spaces": { body: { name: "A" } },
  "GET /v1/spaces/{space}": { path: "/v1/spaces/default" },
  "PATCH /v1/spaces/{space}": { path: "/v1/spaces/none", body: { quota_bytes: 1 } },
  "DELETE /v1/spaces/{space}": { path: "/v1/spaces/none" },
};

type Headers = Readonly<Record<string, string>>;

test("access to each route and frame kind matches the recorded table", async () => {
  await withSingleNode(async (node) => {
    await enableUsers(node);
    await prepare(node.url);
    const clients = clientsOf(node);
    const rows: string[] = [];
    for (const { path, methods } of routesWith()) {
      for (const method of Object.keys(methods)) {
        const cells = [];
        for (const headers of Object.values(clients)) cells.push(await cellOf(node.url, `${method} ${path}`, headers));
        rows.push(`| \`${method} ${path}\` | ${cells.join(" | ")} |`);
      }
    }
    for (const kind of ["write", "read", "watch", "status"] as const) {
      const cells = [];
      for (const headers of Object.values(clients)) cells.push(await frameCell(node.url, kind, headers));
      rows.push(`| frame \`${kind}\` | ${cells.join(" | ")} |`);
    }
    const head = `| request | ${Object.keys(clients).join(" | ")} |\n|---|${"---|".repeat(Object.keys(clients).length)}\n`;
    compare(`${head}${rows.join("\n")}\n`);
  });
}, 60_000);

function compare(table: string): void {
  if (process.env["UPDATE"] === "1") writeFileSync(tablePath, table);
  else expect(readFileSync(tablePath, "utf8")).toBe(table);
}

/** A lease with a key that is not for everybody, and one to end. */
async function prepare(url: string): Promise<void> {
  const headers = basic("root");
  for (const id of [7, 8]) {
    await fetch(`${url}/v1/leases`, { method: "POST", headers, body: JSON.stringify({ ttl: "1h", id }) });
    await fetch(`${url}/v1/kv?key=app/leased${id}&lease=${id}`, { method: "PUT", headers, body: "1" });
  }
}

function clientsOf({ node }: TestNode): Readonly<Record<string, Headers>> {
  const { secret, users } = node.rules(0);
  const expired = {
    kind: "user",
    name: "root",
    since: users.get("root")?.since ?? 0,
    expiresAt: Date.now() - 1,
  } as const;
  const token = writeToken(expired, { secret, clusterId: node.status(0).cluster_id });
  return {
    "no user": {},
    "wrong password": basic("root", "wrong"),
    "expired token": { authorization: `Bearer ${token}` },
    "no role": basic("nobody"),
    "may read": basic("reader"),
    root: basic("root"),
  };
}

async function cellOf(url: string, operation: string, headers: Headers): Promise<string> {
  const [method = "", route = ""] = operation.split(" ");
  const { path = route, body = method === "GET" ? undefined : {} } = samples[operation] ?? {};
  // A wrong password is checked, and limited by its source, which is always the same here: once is enough.
  const response = await fetch(`${url}${path}`, {
    method,
    headers,
    ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
  });
  const { status } = response;
  const text = route === "/v1/batch" && status === 200 ? await response.text() : "";
  if (text === "") await response.body?.cancel();
  if (text.includes('"FORBIDDEN"')) return "403";
  if (text.includes('"UNAUTHORIZED"')) return "401";
  return status === 401 || status === 403 ? String(status) : "yes";
}

async function frameCell(url: string, kind: "write" | "read" | "watch" | "status", headers: Headers): Promise<string> {
  const Socket = WebSocket as unknown as new (url: string, options: { readonly headers: Headers }) => WebSocket;
  const socket = new Socket(`${url.replace("http", "ws")}/rpc`, { headers });
  socket.binaryType = "arraybuffer";
  await new Promise((resolve) => (socket.onopen = resolve));
  const writer = new ByteWriter();
  const count = kind === "status" ? 0 : 1;
  const consistency = kind === "write" ? "linearizable" : "stale";
  writeRequestHeader(writer, 1, { kind, consistency, hops: 0, group: 0, timeoutMs: 1000, count });
  const key = new TextEncoder().encode("app/a");
  if (kind === "write") writePut(writer, { key, value: key, ifRevision: null });
  if (kind === "read") writeGet(writer, key);
  const range = { start: key, end: Uint8Array.of(...key, 0), previous: false, only: null };
  if (kind === "watch") writeChanges(writer, { ...range, from: { revision: 2, skip: 0 } });
  const answer = new Promise<MessageEvent<ArrayBuffer>>((resolve) => (socket.onmessage = resolve));
  socket.send(writer.take());
  const response = decodeResponse(new Uint8Array((await answer).data));
  socket.close();
  if (response.status === "ok") return "yes";
  const { code } = decodeError(response.body);
  return code === "UNAUTHORIZED" ? "401" : code === "FORBIDDEN" ? "403" : code;
}

/** The request that each key operation sends, how its response is parsed, and how a write is retried. */
import { expect, test } from "bun:test";
import { HttpClient } from "../../src/client/http/client.ts";
import { callKeyRoute, getKey, listKeys, nextKeyOf, putKey } from "../../src/client/http/kv_requests.ts";
import { optionCheckOf } from "../../src/client/options.ts";
import { readHistory } from "../../src/client/keys/history.ts";
import { ok, readyNode, withServers } from "./foreign_server.ts";
import type { Received } from "./foreign_server.ts";
import { rejection } from "../helpers/errors.ts";

const utf8 = new TextEncoder();
const put = { query: { key: utf8.encode("k") }, body: new Uint8Array() };
const keyHeaders = {
  "X-Proa-Create-Revision": "2",
  "X-Proa-Mod-Revision": "3",
  "X-Proa-Version": "4",
  "X-Proa-Lease": "0",
};

/** What the node was asked, without the probes, while `body` used a client of it. */
async function asked(
  reaction: Parameters<typeof readyNode>[0],
  body: (client: HttpClient) => Promise<void>,
  timeoutMs = 3000,
): Promise<Received[]> {
  const received: Received[] = [];
  const node = readyNode((request) => {
    received.push(request);
    return reaction(request);
  });
  await withServers([node], async ({ endpoint }) => {
    const deadline = performance.now() + timeoutMs;
    await body(new HttpClient({ endpoints: [endpoint], deadline, trace: () => undefined }));
  });
  return received;
}

test("get returns the exact bytes and the revisions", async () => {
  const value = Uint8Array.of(0, 255, 10, 13);
  const requests = await asked(
    () => ({ status: 200, headers: keyHeaders, body: value }),
    async (client) => {
      const found = await getKey(client, { key: utf8.encode(".."), consistency: "stale", revision: null });
      expect(found.value).toEqual(value);
      expect(found.facts).toEqual({ create_revision: 2, mod_revision: 3, version: 4, lease: 0, revision: 42 });
    },
  );
  expect(requests.map(({ path }) => path)).toEqual(["/v1/kv?key=%2E%2E&consistency=stale"]);
});

test("put sends the exact bytes, and the condition as an HTTP precondition", async () => {
  const value = Uint8Array.of(0, 255, 10, 13);
  const key = Uint8Array.of(0xff, 0x2f);
  const requests = await asked(
    () => ok({ revision: 7, mod_revision: 7 }),
    async (client) => {
      expect(await putKey(client, { query: { key }, body: value })).toEqual({ revision: 7, mod_revision: 7 });
      await putKey(client, { query: { key }, body: new Uint8Array(), expected: null });
      await putKey(client, { query: { key }, body: value, expected: 42 });
    },
  );
  expect(requests.map(({ method, path }) => `${method} ${path}`)).toEqual(
    ["", "", ""].map(() => "PUT /v1/kv?key=%FF%2F"),
  );
  expect(requests.map(({ body }) => body.length)).toEqual([4, 0, 4]);
  expect(new Uint8Array(requests[0]?.body ?? [])).toEqual(value);
  expect(requests.map(({ headers }) => [headers["if-none-match"], headers["if-match"]])).toEqual([
    [undefined, undefined],
    ["*", undefined],
    [undefined, '"42"'],
  ]);
});

test("delete targets a key or a range", async () => {
  const requests = await asked(
    () => ok({ revision: 7, deleted: 1 }),
    async (client) => {
      const del = (input: object) => callKeyRoute(client, "DELETE /v1/kv", input, "delete");
      expect(await del({ query: { key: utf8.encode("k") }, expected: 3 })).toEqual({
        revision: 7,
        deleted: 1,
      });
      await del({ query: { start: utf8.encode("a/"), end: utf8.encode("a0") } });
      await del({ query: { start: utf8.encode("b"), end: null } });
    },
  );
  expect(requests.map(({ method, path }) => `${method} ${path}`)).toEqual([
    "DELETE /v1/kv?key=k",
    "DELETE /v1/kv?start=a%2F&end=a0",
    "DELETE /v1/kv?start=b",
  ]);
  expect(requests[0]?.headers["if-match"]).toBe('"3"');
});

test("a listing reports whether more keys follow", async () => {
  const kvs = [{ key: "a", mod_revision: 2 }];
  const answers = [ok({ revision: 5, kvs, more: true, next: "a%00" }), ok({ revision: 6, kvs: [], more: false })];
  const requests = await asked(
    () => answers.shift() ?? "cut",
    async (client) => {
      const range = { start: new Uint8Array(), end: utf8.encode("z") };
      const query = { ...range, consistency: "linearizable", limit: 1, keys_only: true, revision: null } as const;
      const first = await listKeys(client, query);
      expect([first.revision, first.kvs, nextKeyOf(first)]).toEqual([5, kvs, utf8.encode("a\0")]);
      const last = await listKeys(client, { ...query, limit: null, keys_only: undefined });
      expect([last.revision, last.kvs, nextKeyOf(last)]).toEqual([6, [], null]);
    },
  );
  expect(requests.map(({ path }) => path)).toEqual([
    "/v1/kv?start=&end=z&consistency=linearizable&limit=1&keys_only=true",
    "/v1/kv?start=&end=z&consistency=linearizable",
  ]);
});

test("an unparsable response is an error that reports the write as applied", async () => {
  await asked(
    () => ok({ rev: 7 }),
    async (client) => {
      expect(await rejection(putKey(client, put))).toMatchObject({ code: "INTERNAL", applied: "yes" });
    },
  );
});

test("a version without a value is a malformed history, not an empty value", async () => {
  const version = { mod_revision: 3, create_revision: 2, version: 2, lease: 0 };
  await asked(
    () => ok({ revision: 3, compacted_revision: 0, versions: [version] }),
    async (client) => {
      const ports = { checkOptions: optionCheckOf({}), overHttp: (_options, read) => read(client), wallTime: Date.now };
      await expect(readHistory(ports, "k", { times: true })).rejects.toThrow(
        "Cannot read the history: a version has no value",
      );
    },
  );
});

test("a write without a response is retried with the same id until a response arrives", async () => {
  let tries = 0;
  const requests = await asked(
    () => (++tries < 3 ? "cut" : ok({ revision: 7, mod_revision: 7 })),
    async (client) => {
      expect(await putKey(client, put)).toEqual({ revision: 7, mod_revision: 7 });
    },
    30_000,
  );
  const ids = requests.map(({ headers }) => headers["idempotency-key"]);
  expect(ids.length).toBe(3);
  expect(new Set(ids).size).toBe(1);
  expect(ids[0]).toMatch(/^50-[0-9a-f]{20}$/);
});

test("a node that spends its whole timeout waiting for a leader does not block failover of a write", async () => {
  const cutOff = readyNode(({ headers }) => ({
    ...{ status: 503, body: JSON.stringify({ error: { code: "NO_LEADER", exit: 3, message: "no", applied: "no" } }) },
    afterMs: Number(headers["x-proa-timeout-ms"]),
  }));
  const serving = readyNode(() => ok({ revision: 7, mod_revision: 7 }));
  await withServers([cutOff, serving], async (...nodes) => {
    const endpoints = nodes.map(({ endpoint }) => endpoint);
    const client = new HttpClient({ endpoints, deadline: performance.now() + 2000, trace: () => undefined });
    expect(await putKey(client, put)).toEqual({ revision: 7, mod_revision: 7 });
  });
});

test("a write with no response fails as unknown with its id, and a write without an id is sent once", async () => {
  const requests = await asked(
    () => "cut",
    async (client) => {
      const error = await rejection(putKey(client, { ...put, requestId: "9-mine" }));
      expect(error).toMatchObject({ code: "OUTCOME_UNKNOWN", exit: 4, applied: "unknown", requestId: "9-mine" });
      expect(error.hint).toContain("--request-id 9-mine");
    },
    600,
  );
  expect(requests.length).toBeGreaterThan(1);
  expect(requests.every(({ headers }) => headers["idempotency-key"] === "9-mine")).toBe(true);
  const plain = await asked(
    () => "cut",
    async (client) => {
      expect((await rejection(putKey(client, { ...put, requestId: null }))).requestId).toBe(undefined);
    },
  );
  expect(plain.map(({ headers }) => headers["idempotency-key"])).toEqual([undefined]);
});

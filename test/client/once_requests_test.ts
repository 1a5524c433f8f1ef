/** Writes that a client sends again under the same id, when their outcome is unknown. */
import { expect, test } from "bun:test";
import { HttpClient } from "../../src/client/http/client.ts";
import { putKey } from "../../src/client/http/kv_requests.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { ok, readyNode, withServers } from "./foreign_server.ts";
import type { Received } from "./foreign_server.ts";

const put = { query: { key: new TextEncoder().encode("k") }, body: new Uint8Array(0) };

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

async function failure(promise: Promise<unknown>): Promise<ProaError> {
  const error: unknown = await promise.then(
    () => null,
    (reason: unknown) => reason,
  );
  if (error instanceof ProaError) return error;
  throw new Error("it did not fail as it should");
}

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
      const error = await failure(putKey(client, { ...put, requestId: "9-mine" }));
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
      expect((await failure(putKey(client, { ...put, requestId: null }))).requestId).toBe(undefined);
    },
  );
  expect(plain.map(({ headers }) => headers["idempotency-key"])).toEqual([undefined]);
});

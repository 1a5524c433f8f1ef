/** A field, a header or a body that would have no effect is rejected before anything is written. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

type Sample = readonly [request: string, body: string | undefined, reason: string, headers?: Record<string, string>];

const deletion = '[{"op":"del","key":"a"}]';
const compared = (fields: string, reason: string): Sample => [
  "POST /v1/txn",
  `{"compare":[{"key":"a",${fields}}],"then":${deletion}}`,
  reason,
];

const samples: readonly Sample[] = [
  compared('"exists":true,"value":"other"', 'exists with "value"'),
  compared('"exists":true,"value_b64":"AA=="', 'exists with "value_b64"'),
  compared('"exists":true,"is":"!="', 'exists with "is"'),
  compared('"exists":true,"target":"version","number":7', 'exists with "target"'),
  compared('"value":"1","number":7', 'needs a "target"'),
  compared('"target":"version","number":1,"value":"other"', 'version with "value"'),
  compared('"value":"other","val\\u0075e":"1"', "a name twice"),
  ["POST /v1/leases", '{"ttl":"1h","ttl":"1s"}', "a name twice"],
  ["POST /v1/compact", '{"revision":1,"revision":2}', "a name twice"],
  ["POST /v1/txn", '{"then":[{"op":"del","prefix":""}]}', "the prefix is empty"],
  ["POST /v1/batch", '{"ops":[{"op":"del","key":"a"},{"op":"del","prefix_b64":""}]}', "the prefix is empty"],
  ["POST /v1/txn", `{"then":${deletion}}`, "no revision to match", { "if-match": '"7"' }],
  ["POST /v1/batch", `{"ops":${deletion}}`, "no revision to match", { "if-none-match": "*" }],
  ["GET /v1/kv?prefix=a", undefined, "no revision to match", { "if-match": '"7"' }],
  ["PUT /v1/kv/a", "2", "needs an Idempotency-Key", { "idempotency-fingerprint": "x" }],
  ["DELETE /v1/kv/a", '{"if_rev":7}', "takes no body"],
  ["POST /v1/leases/1/keep-alive", '{"ttl":"1h"}', "takes no body"],
];

test("input without an effect is rejected, also through a follower", () =>
  inVirtualTime(async ({ client, follower }) => {
    const { revision } = await client.put("a", "1", { ttlMs: 600_000 });
    for (const [request, body, reason, headers] of samples) {
      const [method, path] = request.split(" ");
      const response = await fetch(follower.url + path, { method, body, headers });
      expect([response.status, (await response.json()).error?.message]).toEqual([400, expect.stringContaining(reason)]);
    }
    expect(await client.revision()).toBe(revision);
  }));

test("an empty body, a colon in a text and the revalidation of a listing are accepted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader: { url } }) => {
    await client.put("a", "1", { ttlMs: 600_000 });
    const responses = await Promise.all([
      fetch(`${url}/v1/leases/1/keep-alive`, { method: "POST", body: "{}" }),
      fetch(`${url}/v1/batch`, { method: "POST", body: '{"ops":[{"op":"put","key":"b:","value":"\\":"}]}' }),
      fetch(`${url}/v1/kv?prefix=a`, { headers: { "if-none-match": 'W/"x"' } }),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
  }));

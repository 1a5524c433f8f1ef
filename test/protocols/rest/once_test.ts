/** `Idempotency-Key` over HTTP, on a single node. */
import { expect, test } from "bun:test";
import type { RpcOutcome } from "../../../src/client/rpc/connection.ts";
import { ByteReader } from "../../../src/lib/bytes/byte_reader.ts";
import { ByteWriter } from "../../../src/lib/bytes/byte_writer.ts";
import { readResult, writeOnce, writePut } from "../../../src/wire/mod.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { errorOf } from "../../helpers/errors.ts";
import { ask, connectRpc, rpcRequest } from "../../service/rpc_calls.ts";

test("a request with an Idempotency-Key is applied once, and retries get the same response", () =>
  withSingleNode(async ({ url }) => {
    const applied = (await fetch(`${url}/readyz`)).headers.get("x-proa-applied");
    const send = (key: string, method: string, path: string, body?: string): Promise<Response> =>
      fetch(url + path, { method, headers: { "idempotency-key": key }, ...(body !== undefined && { body }) });
    for (let i = 0; i < 3; i++) {
      const put = await send(`${applied}-mine`, "PUT", "/v1/kv/k", "one");
      expect(await put.json()).toEqual({ revision: 2, mod_revision: 2 });
    }
    await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "two" });
    for (let i = 0; i < 2; i++) {
      const removed = await send(`${applied}-mine.2`, "DELETE", "/v1/kv/k");
      expect(await removed.json()).toEqual({ revision: 4, deleted: 1 });
    }
    const txn = JSON.stringify({ then: [{ op: "put", key: "k", value: "3" }] });
    for (let i = 0; i < 2; i++) {
      const put = await send(`${applied}-mine.3`, "POST", "/v1/txn", txn);
      expect(await put.json()).toEqual({ succeeded: true, revision: 5, results: [{ op: "put", mod_revision: 5 }] });
    }
    for (const [at, [method, path, body]] of [
      ["PUT", "/v1/kv?key=l", "v"],
      ...["large=true", "message=m", "large=true&message=m"].flatMap((query) => [
        ["PUT", `/v1/kv/l2?${query}`, "v"],
        ["POST", `/v1/txn?${query}`, txn.replace('"k"', '"l3"')],
      ]),
      ["DELETE", "/v1/kv/l2?message=m"],
      ["DELETE", "/v1/kv?start=l3&end=l4&message=m"],
      ["DELETE", "/v1/kv?start=l&end=m"],
      ["POST", "/v1/leases", '{"ttl":"1m"}'],
      ["DELETE", "/v1/leases/1"],
    ].entries()) {
      const attempt = () => send(`${applied}-other${at}`, method, path, body);
      const [first, retry] = [await attempt(), await attempt()];
      expect([path, retry.status, await retry.json()]).toEqual([path, 200, await first.json()]);
    }
    const malformed = await send("something", "PUT", "/v1/kv/k", "x");
    expect([malformed.status, (await errorOf(malformed))["code"]]).toEqual([400, "INVALID_REQUEST"]);
    expect((await send("999999-a", "PUT", "/v1/kv/k", "x")).status).toBe(400);
    expect((await send(`${applied}-a`, "PATCH", "/v1/settings", "{}")).status).toBe(400);
    expect((await send(`${applied}-a`, "GET", "/v1/kv/k")).status).toBe(400);
    await fetch(`${url}/v1/settings`, { method: "PATCH", body: JSON.stringify({ request_answers: 1 }) });
    await send(`${applied}-last`, "PUT", "/v1/kv/k", "x");
    const expired = await send(`${applied}-mine`, "PUT", "/v1/kv/k", "one");
    expect(expired.status).toBe(409);
    expect(await errorOf(expired)).toMatchObject({ code: "REQUEST_EXPIRED", exit: 6, applied: "unknown" });
    expect(await (await fetch(`${url}/v1/kv/k`)).text()).toBe("x");
  }));

test("every node rejects a reused request id with 422, even after a leader change", () =>
  inVirtualTime(async ({ cluster, leader }) => {
    const applied = String(leader.node.view(0).appliedIndex);
    const put = async (url: string, id: string, body: string, path = "/v1/kv/k"): Promise<readonly unknown[]> => {
      const answer = await fetch(url + path, { method: "PUT", headers: { "idempotency-key": id }, body });
      return [answer.status, await answer.json()];
    };
    const done = [200, { revision: 2, mod_revision: 2 }];
    expect(await put(leader.url, `"${applied}-mine"`, "one")).toEqual(done);
    await new Promise((resolve) => leader.node.transferLeader(0, null, resolve));
    await cluster.agreedLeader();
    for (const { url } of cluster.nodes) {
      expect(await put(url, `${applied}-mine`, "one")).toEqual(done);
      expect(await put(url, `"${applied}-mine";a=1`, "one")).toEqual(done);
      for (const other of [
        await put(url, `${applied}-mine`, "two"),
        await put(url, `${applied}-mine`, "one", "/v1/kv/l"),
      ])
        expect(other).toMatchObject([422, { error: { code: "REQUEST_REUSED", exit: 2, applied: "no" } }]);
    }
    expect(leader.node.view(0).revision).toBe(2);
  }));

test("an Idempotency-Fingerprint identifies a request regardless of its body", () =>
  withSingleNode(async ({ url }) => {
    const put = async (fingerprint: string, value: string): Promise<readonly unknown[]> => {
      const headers = { "idempotency-key": "1-sum", "idempotency-fingerprint": fingerprint };
      const body = JSON.stringify({ then: [{ op: "put", key: "n", value }] });
      const answer = await fetch(`${url}/v1/txn`, { method: "POST", headers, body });
      return [answer.status, await answer.json()];
    };
    const done = [200, { succeeded: true, revision: 2, results: [{ op: "put", mod_revision: 2 }] }];
    expect(await put("add 1", "1")).toEqual(done);
    expect(await put("add 1", "2")).toEqual(done);
    expect(await put("add 2", "1")).toMatchObject([422, { error: { code: "REQUEST_REUSED" } }]);
    expect(await (await fetch(`${url}/v1/kv/n`)).text()).toBe("1");
  }));

test("the binary protocol deduplicates requests, including those forwarded by an older node", () =>
  withSingleNode(async ({ endpoint, node }) => {
    using connection = connectRpc({ endpoint });
    const born = node.view(0).appliedIndex;
    /** A request that was handed on, as with one hop, comes as the node has written it that took it in. */
    const send = (session: string, value: string, hops = 0): Promise<RpcOutcome> => {
      const commands = new ByteWriter();
      writePut(commands, { key: Uint8Array.of(97), value: new TextEncoder().encode(value), ifRevision: null });
      const body = new ByteWriter();
      writeOnce(body, { born, session, seq: 1, commands: commands.peek() });
      return ask(connection, rpcRequest("write", body.take(), { hops }));
    };
    const resultsOf = (outcome: RpcOutcome): readonly unknown[] => {
      if (outcome.kind !== "done") return [outcome.kind, "error" in outcome && outcome.error.code];
      const reader = new ByteReader(readResult(new ByteReader(outcome.response.body)).body ?? new Uint8Array(0));
      return [readResult(reader).modRevision, reader.remaining];
    };
    for (const outcome of [await send("new", "one"), await send("new", "one")])
      expect(resultsOf(outcome)).toEqual([2, 0]);
    expect(resultsOf(await send("new", "two"))).toEqual(["refused", "REQUEST_REUSED"]);
    for (const hops of [1, 0, 0]) expect(resultsOf(await send("old", "one", hops))).toEqual([3, 0]);
    expect(node.view(0).revision).toBe(3);
  }));

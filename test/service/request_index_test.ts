/** The applied index with which a request id begins. All times are virtual. */
import { expect, test } from "bun:test";
import { requestOf } from "../../src/api/build_request.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

test("a command takes a new request id if its own has expired before the first attempt", () =>
  inVirtualTime(async ({ leader, newSession }) => {
    await newSession().http(leader, requestOf("PATCH /v1/settings", { body: { request_answers: 1 } }));
    const { revision } = leader.node.storeOf(0);
    const put = requestOf("PUT /v1/kv", { query: { key: "k" } });
    const write = { ...put, operationName: "put k", once: { id: undefined } };
    await Promise.all(Array.from({ length: 10 }, () => newSession().httpClient().write(write)));
    expect(leader.node.storeOf(0).revision).toBe(revision + 10);
  }));

test("an error in a space has the applied index of that space, from which a request id can begin", () =>
  inVirtualTime(async ({ leader, newSession }) => {
    const { library } = newSession();
    await library.admin.createSpace({ name: "s" });
    for (let count = 0; count < 20; count++) await library.put("k", "v");
    const url = `${leader.url}/v1/spaces/s/kv/k`;
    const missing = await fetch(url);
    const headers = { "Idempotency-Key": `${missing.headers.get("x-proa-applied")}-a` };
    const written = await fetch(url, { method: "PUT", headers, body: "v" });
    expect([missing.status, written.status]).toEqual([404, 200]);
  }));

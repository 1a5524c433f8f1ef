/** The client library against real nodes: results, batching and leader discovery. */
import { expect, test } from "bun:test";
import { assert } from "../../../src/lib/assert.ts";
import { connect, NotAppliedError, UnknownOutcomeError } from "../../../src/mod.ts";
import { Client } from "../../../src/client/client.ts";
import { CommandCursor, decodeOnce, writeResult } from "../../../src/wire/mod.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import { answer, StubServer } from "../../service/stub_server.ts";
import type { Behaviour } from "../../service/stub_server.ts";
import { type TestNode, withSingleNode } from "../../cluster/single_node.ts";
import { beforeFirstElection, inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";
import { rejection } from "../../helpers/errors.ts";

async function notApplied(promise: Promise<unknown>): Promise<NotAppliedError> {
  const error = await rejection(promise);
  assert(error instanceof NotAppliedError, `expected a NotAppliedError, not ${String(error)}`);
  return error;
}

async function unknown(promise: Promise<unknown>): Promise<UnknownOutcomeError> {
  const error = await rejection(promise);
  assert(error instanceof UnknownOutcomeError, `expected an UnknownOutcomeError, not ${String(error)}`);
  return error;
}

/** How many commands a request stands for, whether it has an id or not. */
function commandCount(commands: Uint8Array): number {
  let count = 0;
  for (const command = new CommandCursor(commands); command.next(); count++) {
    if (command.kind !== "once") continue;
    return commandCount(decodeOnce(command.body()).commands);
  }
  return count;
}

/** The number of commands and queries in each request that reaches the node. */
function spyOn({ service }: TestNode): { readonly writes: number[]; readonly reads: number[] } {
  const seen = { writes: [] as number[], reads: [] as number[] };
  const { pipeline } = service.context;
  const submit = pipeline.submit.bind(pipeline);
  pipeline.submit = (request, ...rest) => {
    if (request.kind === "write") seen.writes.push(commandCount(request.body));
    if (request.kind === "read") seen.reads.push(request.count);
    return submit(request, ...rest);
  };
  return seen;
}

test("values, conditions and ranges round-trip unchanged", () =>
  withSingleNode(async ({ client }) => {
    expect(await client.get("a")).toBeNull();
    expect(await client.put("a", "1", { ifAbsent: true })).toEqual({ ok: true, revision: 2 });
    expect(await client.put("a", "2", { ifAbsent: true })).toEqual({ ok: false, revision: 2, modRevision: 2 });
    expect(await client.put("a", "2", { ifRevision: 2 })).toEqual({ ok: true, revision: 3 });
    expect(await client.put("a", "3", { ifRevision: 2 })).toEqual({ ok: false, revision: 3, modRevision: 3 });
    const found = await client.get("a");
    expect(found).toMatchObject({ keyText: "a", text: "2", createRevision: 2, modRevision: 3, version: 2, lease: 0 });
    await client.put(Uint8Array.of(0xff, 0), Uint8Array.of(0xfe));
    const bytes = await client.get(Uint8Array.of(0xff, 0), { consistency: "stale" });
    expect([...(bytes?.value ?? [])]).toEqual([0xfe]);
    expect(() => bytes?.text).toThrow("Cannot read the value as text: it is not UTF-8");
    await client.put("b", '{"x":1}');
    expect((await client.get("b"))?.json()).toEqual({ x: 1 });
    const page = await client.range({ start: "a", end: "c" }, { limit: 1, keysOnly: true });
    expect([page.revision, page.items.map((item) => [item.keyText, item.text]), page.next]).toEqual([
      5,
      [["a", ""]],
      new TextEncoder().encode("a\0"),
    ]);
    const all: number[][] = [];
    for await (const { key } of client.scan({}, { limit: 2 })) all.push([...key]);
    expect(all).toEqual([[97], [98], [0xff, 0]]);
    expect(await client.delete("b", { ifRevision: 4 })).toEqual({ ok: false, revision: 5, modRevision: 5 });
    expect(await client.delete("b")).toEqual({ ok: true, revision: 6, deleted: 1 });
    expect(await client.delete("b")).toEqual({ ok: true, revision: 6, deleted: 0 });
    expect(await client.deleteRange({ prefix: Uint8Array.of(0xff) })).toEqual({ ok: true, revision: 7, deleted: 1 });
  }));

test("key history is paginated and supports lease reads", () =>
  withSingleNode(async ({ client }) => {
    await client.put("a", "1");
    await client.put("a", "2");
    await client.delete("a");
    const page = await client.history("a", { limit: 2 });
    expect([page.revision, page.compactedRevision, page.below]).toEqual([4, 1, 3]);
    expect(page.versions.map(({ revision, item }) => [revision, item?.text])).toEqual([
      [4, undefined],
      [3, "2"],
    ]);
    const rest = await client.history("a", { below: 3, consistency: "lease" });
    expect([rest.below, rest.versions.map(({ item }) => item?.version)]).toEqual([null, [1]]);
    expect((await client.get("a", { revision: 3, consistency: "lease" }))?.text).toBe("2");
    expect((await notApplied(client.history("a", { limit: -1 }))).code).toBe("INVALID_REQUEST");
  }));

test("the history of a range is paginated, and has times, authors and on request values", () =>
  withSingleNode(async ({ client }) => {
    await client.put("a/1", "old");
    await client.put("b", "other");
    await client.put("a/1", "new", { ttlMs: 1000 });
    const { value: expiry } = await client.watch({ prefix: "a/" }, { from: 5 }).next();
    expect(expiry.events).toMatchObject([{ kind: "delete", author: "lease:expiry" }]);
    const options = { limit: 2, since: "1h", at: "now" };
    const first = await client.history({ prefix: "a/" }, options);
    const second = await client.history({ prefix: "a/" }, { ...options, ...first.next });
    expect([...first.revisions, ...second.revisions]).toMatchObject([
      { revision: 5, author: "lease:expiry", events: [{ kind: "delete", previous: null }] },
      { revision: 4, author: null, events: [{ kind: "put", now: { text: "", version: 2 } }] },
      { revision: 2 },
    ]);
    expect([second.next, typeof second.revisions[0].timeMs]).toEqual([null, "number"]);
    const { revisions } = await client.history({ key: "a/1" }, { after: 3, below: 5, values: true });
    expect(revisions).toMatchObject([{ events: [{ now: { text: "new" }, previous: { text: "old" } }] }]);
    const { versions } = await client.history("a/1", { author: "lease:expiry" });
    expect(versions).toMatchObject([{ revision: 5, item: null, author: "lease:expiry" }]);
    for (const wrong of [{ since: "soon" }, { author: "" }, { after: -1 }, { until: "1h" }, { skip: 1 }])
      expect((await notApplied(client.history({ prefix: "a/" }, wrong))).code).toBe("INVALID_REQUEST");
  }));

test("a transaction applies one of its branches in a single revision", () =>
  withSingleNode(async ({ client }) => {
    await client.put("a", "1");
    const done = await client.txn({
      if: [
        { key: "a", value: "1" },
        { key: "b", exists: false },
        { key: "a", version: 2, is: "<" },
      ],
      then: [{ put: "b", value: "2" }, { put: "c", value: "3" }, { delete: "a" }, { get: "b" }, { range: {} }],
      else: [{ get: "a" }],
    });
    expect([done.succeeded, done.revision]).toEqual([true, 3]);
    const [b, c, a, read, page] = done.results;
    expect([b, c, a]).toEqual([
      { kind: "put", modRevision: 3 },
      { kind: "put", modRevision: 3 },
      { kind: "delete", deleted: 1 },
    ]);
    expect(read?.kind === "get" && read.item?.text).toBe("2");
    expect(page?.kind === "range" && page.page.items.map(({ keyText }) => keyText)).toEqual(["b", "c"]);
    const other = await client.txn({
      if: [{ key: "b", modRevision: 4 }],
      else: [{ deleteRange: { start: "b", end: "c" } }, { get: "a" }],
    });
    expect(other).toEqual({
      succeeded: false,
      revision: 4,
      results: [
        { kind: "delete", deleted: 1 },
        { kind: "get", item: null },
      ],
    });
    const many = { then: Array.from({ length: 129 }, (_, i) => ({ get: `${i}` })) };
    expect((await notApplied(client.txn(many))).code).toBe("TOO_LARGE");
  }));

test("calls in the same tick share one frame, and an invalid call fails alone", () =>
  inVirtualTime({ nodes: 1, limits: { valueBytesMax: 10 } }, async ({ client, leader }) => {
    const seen = spyOn(leader);
    const keys = Array.from({ length: 300 }, (_, i) => `key-${i}`);
    const written = await Promise.all(keys.map((key) => client.put(key, key)));
    expect(seen.writes).toEqual([300]);
    expect(written.map(({ revision }) => revision)).toEqual(keys.map((_, i) => i + 2));
    const read = await Promise.all(keys.map((key) => client.get(key)));
    expect(seen.reads).toEqual([300]);
    expect(read.map((found) => found?.text)).toEqual(keys);

    const [first, tooLarge, last] = await Promise.allSettled([
      client.put("first", "1"),
      client.put("large", "v".repeat(11)),
      client.put("last", "2"),
    ]);
    expect([first.status, last.status]).toEqual(["fulfilled", "fulfilled"]);
    assert(tooLarge.status === "rejected", "the value is over the limit of the node");
    assert(tooLarge.reason instanceof NotAppliedError, "it did not happen");
    expect(tooLarge.reason.code).toBe("TOO_LARGE");
  }));

test(
  "reads whose combined responses are too large are served in several parts",
  () =>
    withSingleNode(async ({ client }) => {
      await client.put("big", new Uint8Array(1024 * 1024));
      const read = await Promise.all(Array.from({ length: 70 }, () => client.get("big", { timeoutMs: 60_000 })));
      expect(read.every((found) => found?.value.length === 1024 * 1024)).toBe(true);
    }),
  60_000,
);

test("an invalid request is rejected before it is sent", async () => {
  using client = connect({ endpoints: ["127.0.0.1:1"] });
  for (const [call, code, message] of [
    [client.put("", "v"), "INVALID_REQUEST", "Cannot put: the key is empty"],
    [client.get("k".repeat(8193)), "TOO_LARGE", "Cannot get: the key has 8193 bytes, the limit is 8192"],
    [client.range({}, { limit: 0 }), "INVALID_REQUEST", "Cannot read: the limit is 0, not a positive integer"],
    [client.put("k", "v", { ifRevision: -1 }), "INVALID_REQUEST", "Cannot write: ifRevision is -1, not a revision"],
    [client.get("k", { timeoutMs: 0 }), "INVALID_REQUEST", "Cannot wait for 0 ms: the timeout must be positive"],
  ] as const) {
    const error = await notApplied(call);
    expect([error.code, error.message]).toEqual([code, message]);
  }
  expect(() => connect({ endpoints: ["h:x"] })).toThrow("Cannot connect: an endpoint is not host:port");
  expect(() => connect({ endpoints: [] })).toThrow(NotAppliedError);
  expect(() => connect({ endpoints: ["https://h:5001", "http://h:5002"] })).toThrow("mix http:// and TLS");
  expect(() => connect({ endpoints: ["h:5001"], tls: { cert: "/nowhere/ada.crt" } })).toThrow("there is no such file");
  connect({ endpoints: ["http://LOCALHOST:5001/"] }).close();
});

test("the client finds the leader from one endpoint, and the next leader after a crash", () =>
  inVirtualTime(async ({ cluster, leader, follower }) => {
    using client = connect({ endpoints: [follower.endpoint] });
    const seen = spyOn(leader);
    await client.put("a", "1");
    expect(seen.writes).toEqual([1]);
    const seenBefore = spyOn(follower);
    await client.get("a");
    expect(seenBefore.reads).toEqual([]); // it went to the leader itself
    cluster.kill(leader.id);
    expect((await client.get("a", { timeoutMs: 30_000 }))?.text).toBe("1");
    expect((await client.put("b", "2")).ok).toBe(true);
    expect((await client.get("b"))?.text).toBe("2");
  }));

test("the client follows the new leader after a leadership transfer", () =>
  inVirtualTime(async ({ world, leader: old, follower: to, client }) => {
    await client.put("a", "1");
    old.node.transferLeader(0, to.id, () => undefined);
    await until(() => to.node.view(0).ready && to.node.view(0).role === "leader");
    await client.get("a"); // the response names the new leader
    await world.sleep(100);
    const seen = spyOn(to);
    expect((await client.get("a"))?.text).toBe("1");
    expect(seen.reads).toEqual([1]);
  }));

test("without a reachable node, a write is not applied and the error lists the attempts", () =>
  inVirtualTime(async ({ world }) => {
    using nobody = new Client({ endpoints: ["n1:9"], timeoutMs: 200 }, world.newClient("client").platform);
    const unreachable = await notApplied(nobody.put("a", "1"));
    expect([unreachable.code, unreachable.tried]).toEqual(["UNREACHABLE", ["n1:9: connection refused"]]);
  }));

test("a client leaves a node without a leader, and without a quorum a write is not applied", () =>
  inVirtualTime(async ({ cluster, follower }) => {
    const { id } = follower;
    await cluster.loseLeader(id);
    using client = connect({ endpoints: [cluster.at(id).endpoint], timeoutMs: 10_000 });
    // It learns from the node where the others are.
    expect((await client.put("a", "1")).ok).toBe(true);
    await cluster.loseLeader(...cluster.ids);
    const refused = await notApplied(client.put("b", "2", { timeoutMs: 1500 }));
    expect(refused.code).toBe("NO_LEADER");
  }));

/** Answers puts as a node does. */
const answerPut: Behaviour = (socket, request) =>
  answer(socket, request, "ok", (writer) => {
    for (let i = 0; i < request.count; i++)
      writeResult(writer, { status: "ok", revision: 2, modRevision: 2, changed: 1 });
  });

function withStub(behaviour: Behaviour, use: (client: Client, server: StubServer) => Promise<void>): Promise<void> {
  return beforeFirstElection(
    async (cluster) => {
      const server = new StubServer(behaviour);
      await cluster.setHandlers(1, server.handlers);
      using client = connect({ endpoints: [cluster.endpoint(1)], repeatUnknown: false });
      await use(client, server);
    },
    { nodes: 1 },
  );
}

test("a write without an id whose response is lost has an unknown outcome and is never retried", async () => {
  const { server, endpoint, requests } = await StubServer.start((socket) => socket.close(1011, "gone"));
  const clock = { ...systemPlatform.clock, now: () => 0, at: () => () => undefined }; // only the close can end the call
  using client = new Client({ endpoints: [endpoint], repeatUnknown: false }, { ...systemPlatform, clock });
  const error = await unknown(client.put("a", "1")).finally(() => server.stop());
  expect([error.code, error.applied, error.exit, requests.length]).toEqual(["OUTCOME_UNKNOWN", "unknown", 4, 1]);
});

/** Answers a read: there is no such key. */
const answerNothing: Behaviour = (socket, request) =>
  answer(socket, request, "ok", (writer) => {
    writer.u32(9);
    writer.u8(1);
    writer.u53(2);
  });

test("a read whose response is lost is retried", () => {
  let asked = 0;
  return withStub(
    (socket, request) => {
      if (++asked < 3) socket.close(1011, "gone");
      else answerNothing(socket, request);
    },
    async (client) => {
      expect(await client.get("a")).toBeNull();
      expect(asked).toBe(3);
    },
  );
});

test("each retry of a read gets a longer timeout, so a large response arrives over a slow link", () => {
  const neededMs = 3000;
  return withStub(
    (socket, request) => {
      if (request.timeoutMs < neededMs) socket.close(1011, "too slow");
      else answerNothing(socket, request);
    },
    async (client) => {
      expect(await client.get("a", { timeoutMs: 20_000 })).toBeNull();
    },
  );
});

test("aborting a call rejects with the abort reason before sending, and with an unknown outcome after", () =>
  withStub(
    () => undefined,
    async (client, server) => {
      const early = new AbortController();
      const aborted = client.put("a", "1", { signal: early.signal });
      early.abort(new Error("changed my mind"));
      expect(String(await rejection(aborted))).toBe("Error: changed my mind");
      expect(String(await rejection(client.get("a", { signal: early.signal })))).toBe("Error: changed my mind");

      const late = new AbortController();
      const sent = client.put("b", "2", { signal: late.signal });
      await until(() => server.requests.length === 1);
      // What was aborted before it left did not leave.
      expect(server.requests[0]?.count).toBe(1);
      late.abort(new Error("too long"));
      expect(String((await unknown(sent)).cause)).toBe("Error: too long");
      // The attempt and the call have the same deadline. If the attempt's timer fires first, the line names the node.
      const { tried } = await unknown(client.put("c", "3", { timeoutMs: 400 }));
      expect(tried.map((line) => line.replace(/^n1:\d+: /, ""))).toEqual(["no response in time"]);
    },
  ));

test("the status timeout grows with each attempt, so a slow node is still found", () =>
  withStub(answerPut, async (client, server) => {
    server.statusMs = 1000;
    expect((await client.put("a", "1")).revision).toBe(2);
  }));

test("closing the client fails all pending and later calls", () =>
  withStub(answerPut, async (client, server) => {
    expect((await client.put("a", "1")).revision).toBe(2);
    server.requests.length = 0;
    const waiting = notApplied(client.put("b", "2"));
    client.close();
    expect((await waiting).message).toBe("Cannot put b: the client was closed");
    expect((await notApplied(client.put("c", "3"))).code).toBe("STOPPING");
    expect(server.requests.length).toBe(0);
  }));

test("a corrupt response leaves the outcome of a write unknown", () =>
  withStub(
    (socket, request) => answer(socket, request, "ok", (writer) => writer.u8(9)),
    async (client) => {
      expect((await unknown(client.put("a", "1"))).code).toBe("INTERNAL");
    },
  ));

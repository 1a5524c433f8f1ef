/** The results of an HTTP batch can take several times the memory budget. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { batchOperation } from "../../src/client/keys/batch_operations.ts";
import { BatchResults } from "../../src/protocols/rest/keys/batch_results.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { defaultServiceLimits } from "../../src/service/limits.ts";
import { TestCluster } from "../store/groups/cluster.ts";
import { pipelineOf } from "./test_pipeline.ts";
import { until } from "../helpers/until.ts";
import { keys, type SmallNode, value, withSmallNode } from "./small_node.ts";

/** 28 MB of values, which is more than the buffers of a socket hold. */
const gets = Array.from({ length: 280 }, (_, at) => ({ op: "get", key: keys[at % keys.length] }));

function post({ url }: SmallNode, ops: readonly object[]): Promise<Response> {
  const headers = { "x-proa-timeout-ms": "60000" };
  return fetch(`${url}/v1/batch`, { method: "POST", body: JSON.stringify({ ops }), headers });
}

async function countValues(response: Response): Promise<number> {
  return (await response.text()).split(value).length - 1;
}

test("the gets of a batch stay within the budget", () =>
  withSmallNode(async (node) => {
    const { memory } = node.service.context;
    const peakBefore = memory.peakBytes;
    expect(await countValues(await post(node, [{ op: "put", key: "a", value: "1" }, ...gets]))).toBe(gets.length);
    expect(memory.peakBytes).toBeLessThanOrEqual(Math.max(peakBefore, memory.bytesMax));
  }));

test("the gets of a batch continue after a compaction", () =>
  withSmallNode(async (node) => {
    const { memory } = node.service.context;
    const response = await post(node, gets);
    const unread = { address: "" };
    memory.setUnsent(unread, memory.bytesMax);
    const count = countValues(response);
    await until("the batch waits", () => memory.waitingCount === 1);
    await node.client.admin.compact((await node.client.put("a", "1")).revision);
    memory.setUnsent(unread, 0);
    expect(await count).toBe(gets.length);
  }));

test.each(["before", "after"])("a write %s large gets runs although the client leaves without reading", (place) =>
  withSmallNode(async (node) => {
    const body = JSON.stringify({
      ops: gets.toSpliced(place === "before" ? 0 : gets.length, 0, { op: "put", key: "a", value: "1" }),
    });
    const { port, hostname, host } = new URL(node.url);
    const socket = connect(Number(port), hostname);
    const headers = `host: ${host}\r\nx-proa-timeout-ms: 60000\r\ncontent-length: ${body.length}`;
    socket.write(`POST /v1/batch HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
    await once(socket, "readable");
    socket.destroy();
    expect(await node.client.get("a")).not.toBeNull();
  }),
);

test("a write that large gets have left no time does not blame the leader", async () => {
  const cluster = new TestCluster({ nodes: 3 });
  const node = cluster.leader();
  cluster.put(node, "a", value);
  cluster.advance(100);
  const { clock } = cluster;
  const limits = { ...defaultServiceLimits, readBytesMax: value.length };
  const context = { node, clock, limits, group: 0, pipeline: pipelineOf(cluster, node.id).pipeline };
  const call = { context, caller: ownCaller, deadline: clock.now() + 30_000 };
  const items = ["get", "del"].map((op) => ({ operation: batchOperation({ op, key: "a" }) }));
  const results = new BatchResults(items, Infinity);
  const parts = [];
  while (!results.isComplete) {
    const step = results.appendNext(call, parts);
    cluster.settle();
    cluster.isolate(node.id);
    cluster.advance(29_990);
    await step;
  }
  expect(JSON.parse(String(Buffer.concat(parts))).results).toMatchObject([
    { value },
    { error: { code: "OVERLOADED", message: "Cannot write: the earlier gets of the batch used up its timeout" } },
  ]);
});

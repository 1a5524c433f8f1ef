/** Work that waits for its next page keeps nothing of the last one, because the budget no longer counts that. */
import { heapStats } from "bun:jsc";
import { expect, test } from "bun:test";
import { eventLoop, nextTurn } from "../../src/lib/async/event_loop.ts";
import { until } from "../helpers/until.ts";
import { type SmallNode, withSmallNode } from "./small_node.ts";

const callers = 8;
const range = { key: btoa("s"), range_end: btoa("t") };

/** Each decoded or encoded key has at least one. */
async function liveArrays(): Promise<number> {
  // Some garbage is freed only by the collection after the next turn.
  for (let count = Infinity; ; await nextTurn(eventLoop)) {
    Bun.gc(true);
    const previous = count;
    count = heapStats().objectTypeCounts["Uint8Array"];
    if (count >= previous) return previous;
  }
}

/**
 * Lets the calls that `start` begins read a few pages. Returns how many arrays each then keeps without a reservation. A
 * clearly negative number means that garbage was counted before.
 */
async function uncountedArrays({ service }: SmallNode, start: () => void): Promise<number> {
  const { memory } = service.context;
  const before = await liveArrays();
  const unread = { address: "" }; // unread output holds back small work too
  memory.setUnsent(unread, memory.bytesMax);
  for (let count = 0; count < callers; count++) start();
  const allWait = () => until("all calls wait", () => memory.waitingCount === callers);
  await allWait();
  // A watch holds memory for its first pages, until it knows that their revision is large.
  for (let turnsWithout = 0; turnsWithout < 2 * callers;) {
    memory.setUnsent(unread, 0);
    await nextTurn(eventLoop);
    memory.setUnsent(unread, memory.bytesMax);
    await allWait();
    turnsWithout = memory.usedBytes - memory.bytesMax > memory.exemptBytesMax ? 0 : turnsWithout + 1;
  }
  const arrays = (await liveArrays()) - before;
  expect({ waiting: memory.waitingCount, reservedBytes: memory.usedBytes - memory.bytesMax }).toEqual({
    waiting: callers,
    reservedBytes: 0,
  });
  memory.setUnsent(unread, 0);
  return arrays / callers;
}

async function putSmallKeys({ client }: SmallNode): Promise<void> {
  await Promise.all(Array.from({ length: 20_000 }, (_, at) => client.put(`s${at}`, "v".repeat(100))));
}

test("a filtered range keeps no page while it waits", () =>
  withSmallNode(async (node) => {
    await putSmallKeys(node);
    const body = JSON.stringify({ ...range, max_create_revision: 1 });
    const calls: Promise<Response>[] = [];
    const start = () => calls.push(fetch(`${node.etcd.url}/v3/kv/range`, { method: "POST", body }));
    const arrays = await uncountedArrays(node, start);
    for (const call of calls) expect((await (await call).json()).count).toBe("20000");
    // The collector scans the stack conservatively, so one page of about 1,800 arrays may survive among all callers.
    expect(arrays).toBeWithin(-50, 500);
  }));

test("a watch of a large revision keeps no page while it waits", () =>
  withSmallNode(async (node) => {
    await putSmallKeys(node);
    const { revision } = await node.client.deleteRange({ start: "s", end: "t" });
    const create_request = { ...range, start_revision: revision, prev_kv: true, fragment: true };
    const stop = new AbortController();
    const request = { method: "POST", body: JSON.stringify({ create_request }), signal: stop.signal };
    const calls: Promise<Response>[] = [];
    const arrays = await uncountedArrays(node, () => calls.push(fetch(`${node.etcd.url}/v3/watch`, request)));
    await Promise.all(calls);
    stop.abort();
    expect(arrays).toBeWithin(-50, 200);
  }));

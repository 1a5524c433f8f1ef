/** A watcher that is up to date receives a delete that exceeds the history, the memory budget and any page. */
import { expect, test } from "bun:test";
import { on } from "node:events";
import { connect } from "node:net";
import { serviceLimitsFor } from "../../src/service/limits.ts";
import { until } from "../helpers/until.ts";
import { bytes, text } from "../protocols/etcd/etcd_cluster.ts";
import { createRequest, post } from "../protocols/etcd/more_calls.ts";
import { keys, type SmallNode, value, withSmallNode } from "./small_node.ts";

const everyKey = { key: bytes("k"), range_end: bytes("l"), prev_kv: true };
const expected = keys.map((key) => `${key} ${value.length}`);

async function* linesOf(response: Response): AsyncGenerator<string> {
  let rest = "";
  for await (const chunk of response.body) {
    const lines = Buffer.from(chunk).toString().split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    yield* lines;
  }
}

function gatewayWatch({ etcd }: SmallNode, fragment: boolean): Promise<Response> {
  const create_request = { key: btoa("k"), range_end: btoa("l"), prev_kv: true, fragment };
  return fetch(`${etcd.url}/v3/watch`, { method: "POST", body: JSON.stringify({ create_request }) });
}

/** Each resolves to the deleted keys with the lengths of their values. */
const watchers: Record<string, (node: SmallNode) => Promise<string[]>> = {
  async library({ client }) {
    for await (const { events } of client.watch({ prefix: "k" }, { previous: true }))
      return events.map(({ previous }) => `${text(previous.key)} ${previous.value.length}`);
  },
  async HTTP({ url }) {
    const found: string[] = [];
    for await (const line of linesOf(await fetch(`${url}/v1/watch?prefix=k&previous=true`))) {
      if (!line.startsWith("data: ")) continue;
      const { events, more } = JSON.parse(line.slice(6));
      for (const { key, previous } of events) found.push(`${key} ${previous.value.length}`);
      if (more !== true) return found;
    }
  },
  async "etcd in one message"({ etcd }) {
    const stream = etcd.stream("Watch/Watch");
    stream.send(createRequest(everyKey));
    await stream.next();
    return (await stream.next()).events.map(({ kv, prev_kv }) => `${text(kv.key)} ${prev_kv.value.length}`);
  },
  async "etcd in fragments"({ etcd }) {
    const stream = etcd.stream("Watch/Watch");
    stream.send(createRequest({ ...everyKey, fragment: true }));
    await stream.next();
    for (const found: string[] = []; ;) {
      const { events, fragment } = await stream.next();
      for (const { kv, prev_kv } of events) found.push(`${text(kv.key)} ${prev_kv.value.length}`);
      if (!fragment) return found;
    }
  },
  async "gateway in fragments"(node) {
    const found: string[] = [];
    for await (const line of linesOf(await gatewayWatch(node, true))) {
      const { events = [], fragment, created } = JSON.parse(line).result;
      for (const { kv, prev_kv } of events) found.push(`${atob(kv.key)} ${atob(prev_kv.value).length}`);
      if (fragment !== true && created !== true) return found;
    }
  },
};

/** Deletes the keys once `count` watchers wait, and compacts that revision before any of them has had its turn. */
async function deleteAndCompact({ client, service, url }: SmallNode, count: number): Promise<void> {
  const { memory, watches } = service.context;
  await until(() => watches.count === count);
  const other = memory.open({ owner: "", connection: {}, kind: "call" });
  other.add(memory.bytesMax);
  const { revision } = await client.deleteRange({ start: "k", end: "l" });
  await client.put("later", "1");
  const body = JSON.stringify({ revision: revision + 1 });
  expect((await fetch(`${url}/v1/compact`, { method: "POST", body })).status).toBe(200);
  other.close();
}

test("watchers of every protocol receive each key with its previous value", () =>
  withSmallNode(async (node) => {
    const received = Promise.all(Object.values(watchers).map((watch) => watch(node)));
    await deleteAndCompact(node, Object.keys(watchers).length);
    expect(await received).toEqual(Object.keys(watchers).map(() => expected));
    // The revision is retained only for the watchers that had it before them.
    const stream = node.etcd.stream("Watch/Watch");
    stream.send(createRequest({ ...everyKey, start_revision: node.node.view(0).revision - 1 }));
    await stream.next();
    expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: node.node.view(0).revision });
  }));

test("in 256 MiB, a gateway watch without fragments stays within the memory budget", () =>
  withSmallNode(
    async (node) => {
      const { memory, watches } = node.service.context;
      for (const key of keys) await node.client.put(`${key}b`, value);
      const lines = linesOf(await gatewayWatch(node, false));
      await lines.next();
      await until(() => watches.count === 1);
      await node.client.deleteRange({ start: "k", end: "l" });
      expect(JSON.parse((await lines.next()).value).result.events).toHaveLength(80);
      expect(memory.peakBytes).toBeLessThan(memory.bytesMax);
      await lines.return(undefined);
    },
    serviceLimitsFor(256 * 2 ** 20),
  ));

test("the other watches of a stream continue after a message that was sent in parts", () =>
  withSmallNode(async (node) => {
    const stream = node.etcd.stream("Watch/Watch");
    for (const request of [everyKey, everyKey, { key: bytes("later") }]) stream.send(createRequest(request));
    await deleteAndCompact(node, 3);
    await node.client.put("k", "new");
    const counts: number[][] = [[], [], []];
    while (counts.flat().length < 8) {
      const { watch_id, events } = await stream.next();
      counts[watch_id].push(events.length);
    }
    expect(counts).toEqual([
      [0, 40, 1],
      [0, 40, 1],
      [0, 1],
    ]);
  }));

test("large events of another watch do not stall a revision that is being sent in parts", () =>
  withSmallNode(async ({ client, etcd, service }) => {
    for (const suffix of "abcde") await Promise.all(keys.map((key) => client.put(key + suffix, value)));
    const stream = etcd.stream("Watch/Watch");
    for (const request of [{ ...everyKey, fragment: true }, { key: bytes("later") }])
      stream.send(createRequest(request));
    await until(() => service.context.watches.count === 2);
    await client.deleteRange({ start: "k", end: "l" });
    const counts = [0, 0];
    const receive = async (): Promise<void> => {
      const { watch_id, events } = await stream.next();
      counts[watch_id] += events.length;
    };
    while (counts[0] === 0) await receive();
    await Promise.all(Array.from({ length: 20 }, () => client.put("later", value)));
    while (counts[0] + counts[1] < 260) await receive();
    expect(counts).toEqual([240, 20]);
  }));

/** Each sends a watch request to the gateway, and yields the units in which its responses arrive. */
const gatewayUnits = {
  async *"HTTP chunk"(url: URL, body: string) {
    const socket = connect(Number(url.port), url.hostname).setEncoding("latin1");
    socket.write(`POST /v3/watch HTTP/1.1\r\nhost: ${url.host}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    let input = "";
    for await (const received of socket) {
      input = (input + received).replace(/^HTTP.*?\r\n\r\n/s, "");
      for (let size; (size = /^(\w+)\r\n/.exec(input)) !== null;) {
        const end = size[0].length + Number.parseInt(size[1], 16);
        if (input.length < end + 2) break;
        expect(input.slice(end - 1, end + 2)).toBe("\n\r\n");
        yield input.slice(size[0].length, end);
        input = input.slice(end + 2);
      }
    }
  },
  async *"WebSocket message"(url: URL, body: string) {
    const socket = new WebSocket(`ws://${url.host}/v3/watch`);
    socket.onopen = () => socket.send(body);
    for await (const [{ data }] of on(socket, "message")) yield data;
  },
};

test.each(Object.keys(gatewayUnits))("a JSON watch gets a large revision in one %s, and continues", (unit) =>
  withSmallNode(async (node) => {
    const create_request = { key: btoa("k"), range_end: btoa("l"), prev_kv: true };
    const units = gatewayUnits[unit](new URL(node.etcd.url), JSON.stringify({ create_request }));
    const next = async () => JSON.parse((await units.next()).value).result;
    await next();
    await deleteAndCompact(node, 1);
    const { events } = await next();
    expect(events.map(({ kv, prev_kv }) => `${atob(kv.key)} ${atob(prev_kv.value).length}`)).toEqual(expected);
    await node.client.put("k", "new");
    expect((await next()).events).toMatchObject([{ kv: { value: btoa("new") } }]);
    await units.return(null);
  }),
);

test("a delete whose previous values do not fit into a response says that it was applied", () =>
  withSmallNode(async ({ etcd, client }) => {
    for (let count = 0; count < 50; count++) await client.put(`k9${count}`, value); // beyond the results of a transaction
    const { message } = await post(etcd, "kv/deleterange", { key: btoa("k"), range_end: btoa("l"), prev_kv: true });
    expect(message).toMatch(/was applied at revision \d+, but its response exceeds 1 MiB: .* at revision \d+$/);
    expect(await client.get("k10")).toBeNull();
  }));

/** Watches over the etcd API. Tests that use `onEtcd` also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import { type WatchCreateRequest } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { all, bytes, type EtcdClient, onEtcd, text, withEtcdCluster, withEtcdNode } from "./etcd_cluster.ts";
import { put, remove, range } from "./kv_calls.ts";
import { until } from "../../helpers/until.ts";
import { createRequest } from "./more_calls.ts";

type Stream = ReturnType<EtcdClient["stream"]>;

const watches = (client: EtcdClient): Stream => client.stream("Watch/Watch");

function watch(stream: Stream, request: Partial<WatchCreateRequest> = {}): void {
  stream.send(createRequest({ key: all, range_end: all, ...request }));
}

/** The next answer: `0 created`, or the events as `0 PUT a=1`. */
async function next(stream: Stream): Promise<string> {
  const { watch_id: id, created, canceled, events, compact_revision: compacted } = await stream.next();
  const shown = events.map(({ type, kv, prev_kv }) => {
    const before = prev_kv === null ? "" : ` (was ${text(prev_kv.value)})`;
    return `${type === 0 ? `PUT ${text(kv?.key)}=${text(kv?.value)}` : `DELETE ${text(kv?.key)}`}${before}`;
  });
  const compaction = compacted === 0 ? [] : ["compacted"];
  return [id, ...(created ? ["created"] : []), ...(canceled ? ["canceled"] : []), ...compaction, ...shown].join(" ");
}

test("watches are created in order and deliver each change once", () =>
  onEtcd(async (client) => {
    const stream = watches(client);
    watch(stream, { key: bytes("a"), range_end: bytes("b"), prev_kv: true });
    watch(stream, { key: bytes("b"), range_end: new Uint8Array(0), watch_id: 7 });
    expect([await next(stream), await next(stream)]).toEqual(["0 created", "7 created"]);
    await put(client, "a1", "1");
    expect(await next(stream)).toBe("0 PUT a1=1");
    await put(client, "b", "2");
    expect(await next(stream)).toBe("7 PUT b=2");
    await put(client, "b1", "nobody watches it");
    await put(client, "a1", "3");
    expect(await next(stream)).toBe("0 PUT a1=3 (was 1)");
    await remove(client, "a1");
    expect(await next(stream)).toBe("0 DELETE a1 (was 3)");
    stream.send({ cancel_request: { watch_id: 7 } });
    expect(await next(stream)).toBe("7 canceled");
    watch(stream, { watch_id: 0 });
    expect(await next(stream)).toBe("1 created");
    stream.cancel();
  }));

test("a watch can start at a past or future revision, and continues after a half-close", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "h", "1");
    await put(client, "h", "2");
    const stream = watches(client);
    watch(stream, { start_revision: revision, filters: [1] });
    watch(stream, { start_revision: revision + 4 });
    stream.halfClose();
    const seen: string[] = [];
    while (!/h=2/.test(seen.join()) || !seen.includes("1 created")) seen.push(await next(stream));
    expect(seen.filter((line) => line.endsWith("created"))).toEqual(["0 created", "1 created"]);
    expect(seen.join(" ")).toMatch(/0 PUT h=1.*PUT h=2/);
    await remove(client, "h");
    await put(client, "h", "3");
    await put(client, "h", "4");
    const later = [await next(stream), await next(stream), await next(stream)].sort();
    expect(later).toEqual(["0 PUT h=3", "0 PUT h=4", "1 PUT h=4"]);
  }));

test("a watch that starts before the compact revision is cancelled and reports that revision", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "c", "1");
    const second = await put(client, "c", "2");
    await put(client, "c", "3");
    await client.invoke("KV/Compact", { revision: second.revision });
    const stream = watches(client);
    watch(stream, { key: bytes("c"), range_end: new Uint8Array(0), start_revision: revision });
    expect([await next(stream), await next(stream)]).toEqual(["0 created", "0 canceled compacted"]);
    watch(stream, { key: bytes("c"), range_end: new Uint8Array(0), start_revision: second.revision });
    expect(await next(stream)).toBe("1 created");
    const rest = await next(stream);
    expect(rest === "1 PUT c=2 PUT c=3" ? rest : `${rest} ${await next(stream)}`).toMatch(/^1 PUT c=2 (1 )?PUT c=3$/);
    stream.cancel();
  }));

test("a progress response is sent once all watches of the stream have caught up", () =>
  withEtcdCluster(async (client) => {
    const stream = watches(client);
    watch(stream, { key: bytes("x"), range_end: new Uint8Array(0) });
    await next(stream);
    const { revision } = await put(client, "y", "1");
    stream.send({ progress_request: {} });
    expect(await stream.next()).toMatchObject({ watch_id: -1, events: [], header: { revision } });
  }));

test(
  "all events of a revision arrive in one response, or in flagged fragments",
  () =>
    withEtcdNode(async (client, { service }) => {
      const value = "v".repeat(600_000);
      for (const key of ["a", "b", "c", "d"]) await put(client, key, value);
      const stream = watches(client);
      watch(stream, { prev_kv: true });
      watch(stream, { prev_kv: true, fragment: true });
      await next(stream);
      await next(stream);
      await remove(client, "a", "z");
      const answers = [await stream.next()];
      while (answers.flatMap(({ events }) => events).length < 8) answers.push(await stream.next());
      const parts = (id: number): string[] =>
        answers.filter(({ watch_id }) => watch_id === id).map(({ events, fragment }) => `${events.length} ${fragment}`);
      expect(parts(0)).toEqual(["4 false"]);
      expect(parts(1).length).toBeGreaterThan(1);
      expect(parts(1).at(-1)).toMatch(/false$/);
      client.close();
      await until(() => service.context.watches.count === 0);
    }),
  60_000,
);

test("a watch that starts at the compact revision receives the deletes of that revision", () =>
  withEtcdCluster(async (client) => {
    await put(client, "a", "1");
    await remove(client, "a");
    await put(client, "b", "2");
    await client.invoke("KV/Compact", { revision: 3 });
    const stream = watches(client);
    watch(stream, { start_revision: 3, prev_kv: true });
    expect([await next(stream), await next(stream)]).toEqual(["0 created", "0 DELETE a PUT b=2"]);
    watch(stream, { start_revision: 1 });
    await next(stream);
    expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: 3 });
  }));

test("an automatic compaction also keeps the deletes of its revision", () =>
  withEtcdCluster(async (client, { leader: { node }, client: library }) => {
    await library.admin.changeSettings({ history_revisions: 1 });
    for (const key of "abcd") await put(client, key, "1");
    for (const key of "abcd") await remove(client, key);
    await put(client, "e", "1");
    await library.admin.changeSettings({ history_revisions: 100 });
    const { compactedRevision } = node.storeOf(0);
    const stream = watches(client);
    watch(stream, { start_revision: compactedRevision });
    await next(stream);
    expect((await stream.next()).events[0]).toMatchObject({ type: 1, kv: { mod_revision: compactedRevision } });
  }));

test("a synced watch survives a compaction that its node applies together with the changes", () =>
  withEtcdCluster(async (client, { cluster, leader, clients }) => {
    const stream = watches(client);
    watch(stream, { key: bytes("a"), range_end: bytes("b") });
    watch(stream, { key: bytes("idle"), range_end: bytes("") });
    await next(stream);
    await next(stream);
    const atLeader = clients[leader.id - 1] ?? client;
    await cluster.isolate(clients.indexOf(client) + 1);
    for (const key of ["a1", "a2", "x", "y"]) await put(atLeader, key, "1");
    await atLeader.invoke("KV/Compact", { revision: 5 });
    cluster.heal();
    await range(client, "a");
    stream.send({ progress_request: {} });
    const seen: string[] = [];
    while (seen.at(-1) !== "-1" && !seen.join().includes("canceled")) seen.push(await next(stream));
    expect(seen.join(" ")).toMatch(/^0 PUT a1=1 (0 )?PUT a2=1 -1$/);
    await put(client, "idle", "1");
    expect(await next(stream)).toBe("1 PUT idle=1");
  }));

test("progress notifications are periodic and never precede the start revision", () =>
  withEtcdNode(
    async (client) => {
      const stream = watches(client);
      watch(stream, { start_revision: 3, progress_notify: true });
      watch(stream, { key: bytes("idle"), range_end: bytes(""), progress_notify: true });
      stream.send({ progress_request: {} });
      expect([await next(stream), await next(stream), await next(stream), await next(stream)]).toEqual([
        "0 created",
        "1 created",
        "1",
        "1",
      ]);
    },
    { watchProgressMs: 100 },
  ));

test("under load, a progress response follows all earlier events and precedes all later events", () =>
  withEtcdCluster(async (client) => {
    const stream = watches(client);
    const value = "v".repeat(20_000); // Enough to fill the flow-control window, so that events are queued.
    const received = Array.from({ length: 8 }, () => 1);
    received.forEach(() => watch(stream, { start_revision: 1 }));
    await Promise.all(
      Array.from({ length: 30 }, async () => {
        for (let count = 0; count < 4; count++) {
          await put(client, "k", value);
          stream.send({ progress_request: {} });
        }
      }),
    );
    for (let progress = 0; progress < 121;) {
      const { watch_id: id, events, header } = await stream.next();
      for (const { kv } of events) expect(kv?.mod_revision).toBe((received[id] = (received[id] ?? 0) + 1));
      if (id === -1) expect([...new Set(received)]).toEqual([(progress = header?.revision ?? 0)]);
    }
  }));

test("past events arrive in responses of up to 1,000 revisions", () =>
  withEtcdNode(async (client) => {
    await Promise.all(Array.from({ length: 1010 }, () => put(client, "k", "v".repeat(3000))));
    const stream = watches(client);
    watch(stream, { start_revision: 1 });
    await next(stream);
    expect([(await stream.next()).events.length, (await stream.next()).events.length]).toEqual([1000, 10]);
  }));

test("12,000 watches receive a change", () =>
  withEtcdNode(async (client) => {
    const stream = watches(client);
    for (let id = 0; id < 12_000; id++) watch(stream);
    for (let id = 0; id < 12_000; id++) await stream.next();
    await put(client, "k", "1");
    for (let id = 0; id < 12_000; id++) expect(await next(stream)).toBe(`${id} PUT k=1`);
  }));

test("responses from the history have the current revision in their header", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "h", "0");
    await Promise.all(Array.from({ length: 1100 }, (_, at) => put(client, "h", String(at))));
    const stream = watches(client);
    watch(stream, { start_revision: revision });
    const responses = [await stream.next(), await stream.next(), await stream.next()];
    expect(responses.map(({ header, events }) => [header?.revision, events.length])).toEqual(
      [0, 1000, 101].map((count) => [revision + 1100, count]),
    );
    stream.cancel();
  }));

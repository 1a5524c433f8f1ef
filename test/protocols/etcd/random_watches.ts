/** A seeded workload of writes, watches, compactions, progress requests and reconnects, for comparing two clusters. */
import { assert } from "../../../src/lib/assert.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { jsonOfMessage } from "../../../src/protocols/etcd/proto/json.ts";
import { Event, type KeyValue, type WatchCreateRequest } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { bytes, type EtcdClient } from "./etcd_cluster.ts";
import { opDelete, opPut, put, range, remove, txn } from "./kv_calls.ts";
import { createRequest, enableUsers } from "./more_calls.ts";

/** Every watch covers this key. A put to it ends each round, which shows when a watch has received everything. */
const marker = "d";
const keys = ["a", "b", "c", "e", "f", "x"];
/** The user may not read the last range. */
const ranges = [
  ["a", "g"],
  ["c", "e"],
  ["d", ""],
  ["b", "l"],
  ["a", "z"],
] as const;

/** Returns a transcript that does not depend on timing or on how events are grouped into responses. */
export async function randomWatches(
  nodes: readonly EtcdClient[],
  plan: Readonly<{ seed: number; rounds: number; startsAtCompacted: boolean; isEtcd?: true }>,
): Promise<readonly string[]> {
  const random = seededRandom(plan.seed);
  const pick = <T>(list: readonly T[]): T => list[random.integer(0, list.length - 1)] as T;
  const signIn = await enableUsers(pick(nodes));
  const roots = await Promise.all(nodes.map((node) => signIn(node, "root")));
  const users = await Promise.all(nodes.map((node) => signIn(node)));
  const writes = [
    (value: string) => put(pick(roots), pick(keys), value),
    () => remove(pick(roots), pick(keys), pick([null, "z"])),
    (value: string) => txn(pick(roots), { then: [opPut("f", value), opDelete("b", "d"), opPut("a", value)] }),
  ];
  const watcher = new Watcher(pick(users), plan.isEtcd);
  let compacted = 0;
  const compact = async (revision: number): Promise<void> => {
    if (revision <= Math.max(1, compacted)) return;
    compacted = revision;
    await pick(roots).invoke("KV/Compact", {
      revision,
      physical: true,
    });
    await Promise.all(roots.map((node) => range(node, marker))); // Every node has now applied it.
  };
  const allowed = (start: number): number => (start === compacted && !plan.startsAtCompacted ? start - 1 : start);
  // The first watches are not drawn, so that every seed has a delete with its previous value, a denial and a compaction.
  await put(pick(roots), "a", "0");
  await remove(pick(roots), "a", null);
  await put(pick(roots), "a", "0");
  await remove(pick(roots), "a", null);
  await compact(3);
  for (const [at, [end, start]] of (
    [
      ["g", 4],
      ["z", 4],
      ["g", 2],
    ] as const
  ).entries())
    watcher.create({
      watch_id: plan.rounds + 1 + at,
      key: bytes("a"),
      range_end: bytes(end),
      start_revision: start,
      prev_kv: true,
    });
  await watcher.receiveUpTo((await put(pick(roots), marker, "0")).revision);
  await watcher.requestProgress();
  for (let round = 1; round <= plan.rounds; round++) {
    const reconnects = random.integer(0, 3) === 0;
    if (reconnects) watcher.disconnect();
    for (let count = random.integer(0, 5); count > 0; count--) await pick(writes)(`${round}.${count}`);
    const { revision } = await range(pick(roots), marker);
    if (reconnects) {
      await compact(revision - random.integer(0, 6));
      watcher.reconnect(pick(users), allowed);
    }
    const [key, end] = pick(ranges);
    const start = allowed(Math.max(1, pick([compacted, revision - random.integer(-1, 8)])));
    watcher.create({
      watch_id: round,
      key: bytes(key),
      range_end: bytes(end),
      start_revision: start,
      prev_kv: pick([true, false]),
      filters: pick([[], [], [1]]),
    });
    await watcher.receiveUpTo((await put(pick(roots), marker, String(round))).revision);
    await put(pick(roots), "x", "unwatched");
    if (random.integer(0, 2) === 0) await compact(revision + random.integer(-2, 2));
    await watcher.requestProgress();
  }
  for (const client of [...roots, ...users]) client.close();
  return watcher.transcript;
}

type WatchState = Partial<WatchCreateRequest> & { readonly watch_id: number; start_revision: number };

/** A watch client that resumes after the last event or progress notification, as etcd's Go client does. */
class Watcher {
  readonly transcript: string[] = [];
  private readonly watches = new Map<number, WatchState>();
  private readonly creating: number[] = [];
  private stream: ReturnType<EtcdClient["stream"]>;

  constructor(
    private client: EtcdClient,
    private readonly isEtcd = false,
  ) {
    this.stream = client.stream("Watch/Watch");
  }

  disconnect(): void {
    this.stream.cancel();
  }

  reconnect(client: EtcdClient, adjust: (start: number) => number): void {
    this.client = client;
    this.stream = client.stream("Watch/Watch");
    for (const watch of this.watches.values()) this.create({ ...watch, start_revision: adjust(watch.start_revision) });
  }

  create(watch: WatchState): void {
    this.watches.set(watch.watch_id, watch);
    this.creating.push(watch.watch_id);
    this.stream.send(createRequest(watch));
  }

  async receiveUpTo(revision: number): Promise<void> {
    const lines: (readonly [number, string])[] = [];
    while ([...this.watches.values()].some((watch) => watch.start_revision <= revision)) {
      const { watch_id, created, canceled, cancel_reason, compact_revision, events } = await this.stream.next();
      const id = created ? (this.creating.shift() ?? -1) : watch_id;
      const watch = this.watches.get(id);
      if (watch === undefined && canceled) continue; // The confirmation of the cancel request below.
      assert(watch !== undefined, "response for an unknown watch");
      for (const event of events) {
        const prev_kv = event.prev_kv ?? (this.isEtcd && watch.prev_kv ? await this.previousOf(event.kv) : null);
        lines.push([id, JSON.stringify(jsonOfMessage(Event, { ...event, prev_kv }))]);
        watch.start_revision = (event.kv?.mod_revision ?? 0) + 1;
      }
      if (!canceled) continue;
      lines.push([id, created ? cancel_reason : `compacted at ${compact_revision}`]);
      this.watches.delete(id);
      this.stream.send({ cancel_request: { watch_id: id } }); // Until then etcd counts the watch as unsynced.
    }
    for (const [id, line] of lines.sort(([a], [b]) => a - b)) this.transcript.push(`watch ${id}: ${line}`);
  }

  /** On a busy machine, etcd can omit `prev_kv` from the first events of a watch. Null if that version is compacted. */
  private async previousOf(kv: KeyValue | null): Promise<KeyValue | null> {
    const request = { key: kv?.key ?? bytes(""), revision: (kv?.mod_revision ?? 0) - 1 };
    const response = this.client.invoke("KV/Range", request);
    return (await response.catch(() => null))?.kvs[0] ?? null;
  }

  async requestProgress(): Promise<void> {
    if (this.watches.size === 0) return;
    await range(this.client, marker);
    this.stream.send({ progress_request: {} });
    let response = await this.stream.next();
    while (response.canceled && !this.watches.has(response.watch_id)) response = await this.stream.next();
    const revision = response.header?.revision ?? 0;
    this.transcript.push(`progress of ${response.watch_id}: ${revision}`);
    for (const watch of this.watches.values()) watch.start_revision = revision + 1;
  }
}

/** The leader keeps transactions that would visit too many keys out of the log. All times are virtual. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

const times = (count, item) => Array.from({ length: count }, () => item);
const outcomeOf = (call) =>
  call.then(
    () => "ok",
    (error) => `${error.code}, applied: ${error.applied}`,
  );
const tooLarge = "TOO_LARGE, applied: no";
const fill = (client, count) => Promise.all(Array.from({ length: count }, (_, at) => client.put(`k${at}`, "")));
/** Each comparison counts 101 times for each key. */
const comparisons = (count, prefix = "k") => ({
  if: times(count, { every: { prefix }, value: "v".repeat(6400), is: "!=" }),
});

test("every protocol rejects an expensive transaction, and no other call of its batch", () =>
  inVirtualTime({ nodes: 2 }, async ({ follower, newSession }) => {
    const session = newSession();
    const { library } = session;
    await fill(library, 50);
    const calls = [library.txn(comparisons(100)), library.put("a", "1"), library.txn(comparisons(99))];
    expect(await Promise.all(calls.map(outcomeOf))).toEqual([tooLarge, "ok", "ok"]);

    await fill(library, 4000);
    const batch = [library.txn(comparisons(1)), library.txn(comparisons(2)), library.txn(comparisons(1))];
    expect(await Promise.all(batch.map(outcomeOf))).toEqual(["ok", tooLarge, "ok"]);
    const body = JSON.stringify({ then: times(127, { op: "range", prefix: "k", keys_only: true }) });
    expect(await outcomeOf(session.http(follower, { method: "POST", path: "/v1/txn", body }))).toBe(tooLarge);

    const all = { key: Buffer.from("k"), range_end: Buffer.from("l") };
    const etcd = (request) => session.etcd(follower, "KV/Txn", request);
    const put = (key) => ({ request_put: { key: Buffer.from(key) } });
    const compare = times(2, { ...all, target: 3, result: 3, value: Buffer.alloc(6400) });
    const firstKeys = times(125, { request_range: { ...all, limit: 1 } });
    const [large, ranges] = await Promise.all([
      etcd({ compare, success: [put("x")] }).catch((error) => error.message),
      etcd({ success: [put("y"), ...firstKeys, put("k"), firstKeys[0]] }),
    ]);
    expect([large, await library.get("x")]).toEqual(["etcdserver: request is too large", null]);
    // The node reads wide etcd ranges outside the log. Each sees the writes before it.
    const found = ranges.responses.flatMap(({ response_range: range }) =>
      range === null ? [] : `${range.kvs.map(({ key }) => Buffer.from(key))} of ${range.count}, ${range.more}`,
    );
    expect(found).toEqual([...times(125, "k0 of 4000, true"), "k of 4001, true"]);
  }));

test("the verdict waits for earlier puts that are not applied yet", () =>
  inVirtualTime(async ({ world, follower, other, newSession }) => {
    const [writer, first, second] = [newSession().library, newSession().library, newSession().library];
    for (const client of [writer, first, second]) await client.put("a", "1");
    for (const host of [follower, other]) host.sleep();
    const puts = fill(writer, 1000);
    await world.sleep(100);
    const calls = [first.txn(comparisons(10)), second.txn(comparisons(10, "unused")), writer.put("a", "2"), puts];
    await world.sleep(100);
    for (const host of [follower, other]) host.wakeUp();
    expect(await Promise.all(calls.map(outcomeOf))).toEqual([tooLarge, "ok", "ok", "ok"]);
  }));

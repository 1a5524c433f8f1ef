/** Old revisions, histories and settings over HTTP, and the compaction that follows from the settings, on a single node. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../../cluster/single_node.ts";
import { errorOf } from "../../helpers/errors.ts";

async function json(response: Response): Promise<unknown> {
  return await response.json();
}

test("a key can be read at past revisions, and its history can be listed", () =>
  withSingleNode(async ({ url }) => {
    for (const body of ["one", "two"]) await fetch(`${url}/v1/kv/k`, { method: "PUT", body });
    await fetch(`${url}/v1/kv/k`, { method: "DELETE" });
    expect(await (await fetch(`${url}/v1/kv/k?revision=2`)).text()).toBe("one");
    const gone = await fetch(`${url}/v1/kv/k?revision=4`);
    expect(await errorOf(gone)).toMatchObject({
      code: "NOT_FOUND",
      message: "Cannot get: there is no such key at revision 4",
    });
    expect(await json(await fetch(`${url}/v1/kv?prefix=&revision=3`))).toMatchObject({
      kvs: [{ key: "k", value: "two" }],
    });
    const future = await fetch(`${url}/v1/kv/k?revision=9`);
    expect([future.status, (await errorOf(future))["code"]]).toEqual([404, "FUTURE_REVISION"]);
    expect(await json(await fetch(`${url}/v1/history?key=k`))).toMatchObject({
      revision: 4,
      compacted_revision: 1,
      key: "k",
      versions: [
        { mod_revision: 4, deleted: true },
        { mod_revision: 3, create_revision: 2, version: 2, lease: 0, value: "two" },
        { mod_revision: 2, create_revision: 2, version: 1, lease: 0, value: "one" },
      ],
      more: false,
    });
    expect(await json(await fetch(`${url}/v1/history?key=k&below=4&limit=1&consistency=lease`))).toMatchObject({
      versions: [{ mod_revision: 3 }],
      more: true,
      below: 3,
    });
    expect((await fetch(`${url}/v1/history`)).status).toBe(400);
  }));

test("settings can be changed, and the leader compacts according to the new retention", () =>
  withSingleNode(async ({ url }) => {
    const defaults = {
      history_revisions: 100_000,
      history_bytes: 256 * 2 ** 20,
      request_answers: 100_000,
      request_bytes: 64 * 2 ** 20,
    };
    expect(await json(await fetch(`${url}/v1/settings`))).toEqual(defaults);
    const change = (body: unknown): Promise<Response> =>
      fetch(`${url}/v1/settings`, { method: "PATCH", body: JSON.stringify(body) });
    expect(await json(await change({ history_revisions: 3 }))).toEqual({ ...defaults, history_revisions: 3 });
    expect(await json(await change({ request_bytes: "512MB" }))).toMatchObject({ request_bytes: 512e6 });
    for (const wrong of [{ history_revisions: 0 }, { nothing: 1 }, { history_bytes: "1" }, {}, 7, null])
      expect((await change(wrong)).status).toBe(400);
    for (let i = 0; i < 8; i++) await fetch(`${url}/v1/kv/k`, { method: "PUT", body: String(i) });
    await change({ history_revisions: 3 }); // follows the compaction in the log
    const error = await errorOf(await fetch(`${url}/v1/kv/k?revision=3`));
    expect(error).toMatchObject({ code: "COMPACTED", exit: 5, applied: "no" });
    expect(await (await fetch(`${url}/v1/kv/k?revision=8`)).text()).toBe("6");
  }));

test("the history of a range is listed by revision, in pages, and rejects parameters that do not fit", () =>
  withSingleNode(async ({ url }) => {
    const get = async (query) => await json(await fetch(`${url}/v1/history?${query}`));
    const txn = (...then) => fetch(`${url}/v1/txn`, { method: "POST", body: JSON.stringify({ then }) });
    await txn({ op: "put", key: "app/a", value: "1" }, { op: "put", key: "other", value: "1" });
    await txn({ op: "put", key: "other", value: "2" });
    await txn({ op: "put", key: "app/b", value: "2" }, { op: "del", key: "app/a" });
    const first = await get("prefix=app/&limit=1");
    expect(first).toEqual({
      revision: 4,
      compacted_revision: 1,
      applied: expect.any(Number),
      revisions: [
        {
          revision: 4,
          time: expect.any(String),
          author: null,
          events: [
            { type: "put", key: "app/b", create_revision: 4, mod_revision: 4, version: 1, lease: 0 },
            { type: "delete", key: "app/a", mod_revision: 4 },
          ],
        },
      ],
      more: true,
      below: 3,
    });
    expect(await get("prefix=app/&below=3")).toMatchObject({ revisions: [{ revision: 2 }], more: false });
    expect(await get("start=app/a&end=app/b&after=3&values=true&since=1h&at=now")).toMatchObject({
      revisions: [{ events: [{ type: "delete", previous: { value: "1" } }] }],
    });
    for (const query of ["prefix=&author=ada", "prefix=&since=2999-01-01"])
      expect((await get(query)).revisions).toEqual([]);
    expect((await get("key=other&after=2")).versions).toMatchObject([{ value: "2" }]);
    for (const query of [
      "key=a&prefix=a",
      "key=a&values=true",
      "prefix=a&skip=1",
      "prefix=a&author=",
      "prefix=a&since=x",
    ])
      expect([query, (await get(query)).error?.code]).toEqual([query, "INVALID_REQUEST"]);
  }));

test("a listing can count its whole range, now and at an old revision", () =>
  withSingleNode(async ({ url }) => {
    for (const key of ["a/1", "a/2", "a/3", "b"]) await fetch(`${url}/v1/kv/${key}`, { method: "PUT", body: "v" });
    const list = async (query) => await json(await fetch(`${url}/v1/kv?prefix=a/&limit=1${query}`));
    expect(await list("&count=true")).toMatchObject({ count: 3, kvs: [{ key: "a/1" }], more: true });
    expect(await list("&count=true&revision=3")).toMatchObject({ count: 2 });
    expect(await list("")).not.toHaveProperty("count");
  }));

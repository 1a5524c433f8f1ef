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

/** The key routes over HTTP, on a single node. */
import { expect, test } from "bun:test";
import { percentEncode } from "../../../src/lib/text/key_text.ts";
import { expectFields } from "../../service/expect_fields.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { errorOf } from "../../helpers/errors.ts";

const utf8 = new TextEncoder();

async function json(response: Response): Promise<unknown> {
  return await response.json();
}

test("a key is written, read, overwritten and deleted", () =>
  withSingleNode(async ({ url }) => {
    const put = await fetch(`${url}/v1/kv/greeting`, { method: "PUT", body: "hello" });
    expect(put.status).toBe(200);
    expect(await json(put)).toEqual({ revision: 2, mod_revision: 2 });
    await fetch(`${url}/v1/kv/greeting`, { method: "PUT", body: "hello again" });
    const get = await fetch(`${url}/v1/kv/greeting`);
    expect(get.status).toBe(200);
    expect(await get.text()).toBe("hello again");
    expect(get.headers.get("etag")).toBe('"3"');
    expect(get.headers.get("x-proa-create-revision")).toBe("2");
    expect(get.headers.get("x-proa-mod-revision")).toBe("3");
    expect(get.headers.get("x-proa-version")).toBe("2");
    expect(get.headers.get("x-proa-lease")).toBe("0");
    const deleted = await fetch(`${url}/v1/kv/greeting`, { method: "DELETE" });
    expect(await json(deleted)).toEqual({ revision: 4, deleted: 1 });
    const again = await fetch(`${url}/v1/kv/greeting`, { method: "DELETE" });
    expect(await json(again)).toEqual({ revision: 4, deleted: 0 });
    const missing = await fetch(`${url}/v1/kv/greeting`);
    expect(missing.status).toBe(404);
    expect(await errorOf(missing)).toEqual({
      code: "NOT_FOUND",
      exit: 5,
      message: "Cannot get: there is no such key",
      hint: "proa kv ls lists the keys",
      hint_parts: [{ command: ["proa", "kv", "ls"] }, " lists the keys"],
      applied: "no",
      tried: [],
    });
  }));

test("a compressed or partial body is rejected and changes nothing", () =>
  withSingleNode(async ({ url, node }) => {
    const put = (path: string, headers: Readonly<Record<string, string>>, method = "PUT"): Promise<Response> =>
      fetch(url + path, { method, body: "{}", headers });
    expect((await put("/v1/kv/a", { "content-encoding": "Identity" })).status).toBe(200);
    for (const [headers, reason] of [
      [{ "content-encoding": "gzip" }, "has the content coding gzip"],
      [{ "content-range": "bytes 0-1/5" }, "is only a part"],
    ] as const) {
      const answer = await put("/v1/kv/a", headers);
      expect([answer.status, await errorOf(answer)]).toMatchObject([
        400,
        { message: `Cannot put: the value ${reason}` },
      ]);
      expect((await put("/v1/txn", headers, "POST")).status).toBe(400);
    }
    expect(node.view(0).revision).toBe(2);
  }));

test("every response has headers with the node, leader, term, revision and applied index", () =>
  withSingleNode(async ({ url, node }) => {
    for (const path of ["/livez", "/nowhere", "/v1/kv/missing", "/v1/kv?bad=1", "/api/status", "/rpc"]) {
      const { headers } = await fetch(`${url}${path}`);
      expect(headers.get("x-proa-node")).toBe("1");
      expect(headers.get("x-proa-leader")).toBe("1");
      expect(headers.get("x-proa-term")).toBe(String(node.view(0).term));
      expect(headers.get("x-proa-revision")).toBe("1");
      expect(headers.get("x-proa-applied")).toBe("3");
    }
  }));

test("a key may contain arbitrary bytes, in the path or in the query", () =>
  withSingleNode(async ({ url }) => {
    const keys = [
      "a//b",
      "/",
      "a/",
      " ",
      "+",
      "a+b",
      "%",
      "%2F",
      "?",
      "#",
      "é",
      "🛶",
      "\0",
      "a\\b",
      "key=1&key=2",
      ".a",
      "...",
      "\ufeffbom",
    ].map((text) => utf8.encode(text));
    keys.push(
      Uint8Array.of(0xff),
      Uint8Array.of(0xc3, 0x28),
      Uint8Array.from({ length: 256 }, (_, byte) => byte),
    );
    const onlyInQuery = [".", "..", "a/../b", "./", "../.."].map((text) => utf8.encode(text));
    const all = [...keys, ...onlyInQuery];
    const inQuery = (key: Uint8Array): string => `${url}/v1/kv?key=${percentEncode(key)}`;
    const read = async (target: string) => new Uint8Array(await (await fetch(target)).arrayBuffer());
    for (const key of all) expect((await fetch(inQuery(key), { method: "PUT", body: key })).status).toBe(200);
    for (const key of keys) expect(await read(`${url}/v1/kv/${percentEncode(key)}`)).toEqual(key);
    for (const key of all) expect(await read(inQuery(key))).toEqual(key);
    for (const key of all) expectFields(await json(await fetch(inQuery(key), { method: "DELETE" })), { deleted: 1 });
  }));

test("a literal slash is part of the key, and a normalized path never becomes a range", () =>
  withSingleNode(async ({ url }) => {
    await fetch(`${url}/v1/kv/a//b`, { method: "PUT", body: "1" });
    expect(await (await fetch(`${url}/v1/kv?key=a%2F%2Fb`)).text()).toBe("1");
    const empty = await fetch(`${url}/v1/kv/x/..`, { method: "DELETE" }); // clients fold it to /v1/kv/
    expect(empty.status).toBe(400);
    expectFields(await errorOf(empty), {
      code: "INVALID_REQUEST",
      hint: "the segments . and .. are removed by URL normalization: use /v1/kv?key=",
    });
  }));

test("a key can have an empty value", () =>
  withSingleNode(async ({ url }) => {
    expect((await fetch(`${url}/v1/kv/empty`, { method: "PUT" })).status).toBe(200);
    const get = await fetch(`${url}/v1/kv/empty`);
    expect(get.status).toBe(200);
    expect((await get.arrayBuffer()).byteLength).toBe(0);
  }));

test("conditional headers follow RFC 9110 for every method", () =>
  withSingleNode(async ({ url }) => {
    const ask = async (method: string, key: string, headers: Record<string, string>): Promise<number> =>
      (await fetch(`${url}/v1/kv/${key}`, { method, headers, ...(method === "PUT" && { body: "v" }) })).status;
    await ask("PUT", "a", {}); // revision 2
    await ask("PUT", "a", {}); // revision 3
    /** What GET, PUT and DELETE answer for the key at revision 3, and for one that does not exist. */
    const cases: readonly (readonly [Record<string, string>, readonly number[], readonly number[]])[] = [
      [{ "If-None-Match": '"3"' }, [304, 412, 412], [404, 200, 200]],
      [{ "If-None-Match": 'W/"3"' }, [304, 412, 412], [404, 200, 200]],
      [{ "If-None-Match": '"a,b", "2" ,, "3"' }, [304, 412, 412], [404, 200, 200]],
      [{ "If-None-Match": "*" }, [304, 412, 412], [404, 200, 200]],
      [{ "If-None-Match": '"2", "0", "03"' }, [200, 200, 200], [404, 200, 200]],
      [{ "If-Match": "*" }, [200, 200, 200], [404, 412, 412]],
      [{ "If-Match": '"3"' }, [200, 200, 200], [404, 412, 412]],
      [{ "If-Match": '"1", "3"' }, [200, 200, 200], [404, 412, 412]],
      [{ "If-Match": 'W/"3"' }, [412, 412, 412], [404, 412, 412]],
      [{ "If-Match": '"0"' }, [412, 412, 412], [404, 412, 412]],
      [{ "If-Match": '"2", "4"' }, [412, 412, 412], [404, 412, 412]],
      [{ "If-Match": '"3"', "If-None-Match": "*" }, [304, 412, 412], [404, 412, 412]],
      [{ "If-Match": "*", "If-None-Match": '"1"' }, [200, 200, 200], [404, 412, 412]],
    ];
    for (const [at, [headers, present, absent]] of cases.entries()) {
      for (const [i, method] of ["GET", "PUT", "DELETE"].entries()) {
        const existing = `k${at}${method}`;
        const put = await fetch(`${url}/v1/kv/${existing}`, { method: "PUT", body: "1" });
        const { revision } = (await put.json()) as { readonly revision: number };
        const moved = Object.entries(headers).map(([name, tags]) => {
          const shifted = tags.replaceAll(/"([1-9])"/g, (_, tag: string) => `"${Number(tag) + revision - 3}"`);
          return [name, shifted] as const;
        });
        const answer = [method, headers, await ask(method, existing, Object.fromEntries(moved))];
        expect(answer).toEqual([method, headers, present[i] ?? 0]);
        const other = [method, headers, await ask(method, `none${at}${method}`, headers)];
        expect(other).toEqual([method, headers, absent[i] ?? 0]);
      }
    }
  }));

test("If-None-Match and If-Match implement compare-and-set", () =>
  withSingleNode(async ({ url }) => {
    const put = (headers: Record<string, string>): Promise<Response> =>
      fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v", headers });
    expect((await put({ "If-Match": '"7"' })).status).toBe(412);
    expect(await json(await put({ "If-None-Match": "*" }))).toEqual({ revision: 2, mod_revision: 2 });
    const taken = await put({ "If-None-Match": "*" });
    expect(taken.status).toBe(412);
    expectFields(await errorOf(taken), { code: "PRECONDITION_FAILED", exit: 6, applied: "no", revision: 2 });
    expect(await json(await put({ "If-Match": '"2"' }))).toEqual({ revision: 3, mod_revision: 3 });
    expectFields(await errorOf(await put({ "If-Match": '"2"' })), { code: "PRECONDITION_FAILED", revision: 3 });
    const stale = await fetch(`${url}/v1/kv/k`, { method: "DELETE", headers: { "If-Match": '"2"' } });
    expectFields(await errorOf(stale), { code: "PRECONDITION_FAILED", revision: 3 });
    const missing = await fetch(`${url}/v1/kv/other`, { method: "DELETE", headers: { "If-Match": '"2"' } });
    expectFields(await errorOf(missing), { message: "Cannot delete: the key does not exist", revision: 0 });
    const deleted = await fetch(`${url}/v1/kv/k`, { method: "DELETE", headers: { "If-Match": '"3"' } });
    expect(await json(deleted)).toEqual({ revision: 4, deleted: 1 });
  }));

test("ranges are listed in byte order and paginated", () =>
  withSingleNode(async ({ url }) => {
    for (const key of ["b/1", "a/2", "a/1", "a/%FF"])
      await fetch(`${url}/v1/kv/${key}`, { method: "PUT", body: `value of ${key}` });
    await fetch(`${url}/v1/kv/c`, { method: "PUT", body: Uint8Array.of(0xfe) });
    const item = (revision: number): Record<string, number> => ({
      create_revision: revision,
      mod_revision: revision,
      version: 1,
      lease: 0,
    });
    expect(await json(await fetch(`${url}/v1/kv?prefix=a/`))).toEqual({
      revision: 6,
      applied: 8,
      kvs: [
        { key: "a/1", value: "value of a/1", ...item(4) },
        { key: "a/2", value: "value of a/2", ...item(3) },
        { key_b64: "YS//", value: "value of a/%FF", ...item(5) },
      ],
      more: false,
    });
    expect(await json(await fetch(`${url}/v1/kv?start=b&keys_only=true&limit=1`))).toEqual({
      revision: 6,
      applied: 8,
      kvs: [{ key: "b/1", ...item(2) }],
      more: true,
      next: "b%2F1%00",
    });
    expectFields(await json(await fetch(`${url}/v1/kv?start=b%2F1%00&consistency=stale`)), {
      kvs: [{ key: "c", value_b64: "/g==", ...item(6) }],
      more: false,
    });
    expectFields(await json(await fetch(`${url}/v1/kv?end=a/2&keys_only=true`)), { kvs: [{ key: "a/1", ...item(4) }] });
    expectFields(await json(await fetch(`${url}/v1/kv`)), { more: false, revision: 6 });
  }));

test("a range is deleted in one revision", () =>
  withSingleNode(async ({ url }) => {
    for (const key of ["a/1", "a/2", "b1", "c1"]) await fetch(`${url}/v1/kv/${key}`, { method: "PUT", body: "v" });
    const remove = async (query: string): Promise<unknown> =>
      json(await fetch(`${url}/v1/kv${query}`, { method: "DELETE" }));
    expect(await remove("?prefix=a/")).toEqual({ revision: 6, deleted: 2 });
    expect(await remove("?prefix=a/")).toEqual({ revision: 6, deleted: 0 });
    expect(await remove("?start=b&end=c")).toEqual({ revision: 7, deleted: 1 });
    expectFields(await errorOf(await fetch(`${url}/v1/kv`, { method: "DELETE" })), { code: "INVALID_REQUEST" });
    expectFields(await errorOf(await fetch(`${url}/v1/kv?prefix=`, { method: "DELETE" })), {
      message: "Cannot delete: the prefix is empty",
    });
    expect(await remove("?start=")).toEqual({ revision: 8, deleted: 1 });
  }));

test("an invalid request is rejected with a message that names the mistake", () =>
  withSingleNode(async ({ url, node }) => {
    const cases: readonly (readonly [string, string, RequestInit?])[] = [
      ["/v1/kv?prefx=a", 'unknown query parameter "prefx"'],
      ["/v1/kv/k?consistency=weak", "the query parameter consistency is not linearizable, lease or stale"],
      ["/v1/kv?limit=0", "the query parameter limit is not an integer from 1 to 4294967295"],
      ["/v1/kv?limit=1&limit=2", "the query parameter limit is given twice"],
      ["/v1/kv?keys_only", "the query parameter keys_only is not true or false"],
      ["/v1/kv?prefix=a&end=b", "prefix cannot be combined with start and end"],
      ["/v1/kv?start=a&end=", "the end is empty"],
      ["/v1/kv?key=a&limit=2", "key and limit are mutually exclusive"],
      ["/v1/kv?key=", "the key is empty"],
      ["/v1/kv/%zz", "the key has a % without two hexadecimal digits"],
      ["/v1/kv?prefix=%f", "the query parameter prefix has a % without two hexadecimal digits"],
      ["/v1/kv", "no key is given", { method: "PUT", body: "v" }],
      ["/v1/kv/k?consistency=stale", "unknown query parameter", { method: "PUT", body: "v" }],
      ["/v1/kv/k", "not a mod revision in double quotes", { method: "PUT", body: "v", headers: { "If-Match": "5" } }],
      ["/v1/kv/k", "not a mod revision", { method: "PUT", body: "v", headers: { "If-None-Match": '"5", 6' } }],
      ["/v1/kv/k", "not a mod revision", { headers: { "If-None-Match": "," } }],
      ["/v1/kv?prefix=a/", "a range has no revision to match", { method: "DELETE", headers: { "If-Match": '"1"' } }],
      ["/v1/kv/k", 'X-Proa-Timeout-Ms is "60001"', { headers: { "X-Proa-Timeout-Ms": "60001" } }],
      ["/v1/kv/k", 'X-Proa-Timeout-Ms is "soon"', { headers: { "X-Proa-Timeout-Ms": "soon" } }],
    ];
    for (const [path, message, init] of cases) {
      const response = await fetch(`${url}${path}`, init);
      expect([path, response.status]).toEqual([path, 400]);
      const error = await errorOf(response);
      expect(error["message"]).toContain(message);
      expect(error["code"]).toBe("INVALID_REQUEST");
      expect(error["applied"]).toBe("no");
    }
    const hint = (await errorOf(await fetch(`${url}/v1/kv?prefx=a`)))["hint"];
    expect(hint).toBe("did you mean prefix?");
    expect(node.view(0).revision).toBe(1);
  }));

test("oversized keys and values fail with TOO_LARGE, and nothing is written", () =>
  withSingleNode(async ({ url, node }) => {
    const put = (key: string, body: BodyInit): Promise<Response> =>
      fetch(`${url}/v1/kv/${key}`, { method: "PUT", body });
    expect((await put("fits", new Uint8Array(1024 * 1024))).status).toBe(200);
    const large = await put("k", new Uint8Array(1024 * 1024 + 1));
    expect(large.status).toBe(413);
    expectFields(await errorOf(large), {
      code: "TOO_LARGE",
      applied: "no",
      message: "Cannot put: the value has 1048577 bytes, the limit is 1048576",
    });
    const chunks = new ReadableStream<Uint8Array>({
      pull(controller) {
        controller.enqueue(new Uint8Array(256 * 1024));
      },
    });
    const endless = await put("k", chunks);
    expect(endless.status).toBe(413);
    expect((await errorOf(endless))["message"]).toBe(
      "Cannot put: the value has more than 1048576 bytes, the limit is 1048576",
    );
    const key = await put("k".repeat(8193), "v");
    expect(key.status).toBe(413);
    expect((await errorOf(key))["message"]).toBe("Cannot put: the key has 8193 bytes, the limit is 8192");
    expect((await put("k".repeat(8192), "v")).status).toBe(200);
    expect(node.view(0).revision).toBe(3);
  }));

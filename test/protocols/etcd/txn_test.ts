/** Transactions over the etcd API. Tests that use `onEtcd` also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import { onEtcd, withEtcdNode } from "./etcd_cluster.ts";
import { is, opDelete, opGet, opPut, opTxn, put, range, txn } from "./kv_calls.ts";

test("a branch runs in one revision, and each operation sees the earlier operations", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "a", "1");
    const then = [opPut("a", "2", { prev_kv: true }), opGet("a", "c"), opPut("b", "3"), opGet("a", "c", { limit: 1 })];
    expect(await txn(client, { if: [is("a", "1")], then })).toBe("then, put over a=1, [a=2]/1, put, [a=2]/2");
    expect(await range(client, "b")).toMatchObject({ revision: revision + 1 });
    const otherwise = [opDelete("a", "c", true), opGet("a", "c")];
    expect(await txn(client, { if: [is("a", "1")], else: otherwise })).toBe("else, deleted 2: a=2 b=3, []/0");
  }));

test("a read-only transaction sees a consistent state", () =>
  onEtcd(async (client) => {
    const { revision } = await put(client, "a", "1");
    await put(client, "a", "2");
    expect(await txn(client, { then: [opGet("a"), opGet("a", "", { revision }), opGet("b")] })).toBe(
      "then, [a=2]/1, [a=1]/1, []/0",
    );
    expect(await txn(client, { if: [is("b", "")], else: [opGet("a")] })).toBe("else, [a=2]/1");
    expect(await txn(client, { if: [is("b", 0)] })).toBe("then");
  }));

test("nested transactions evaluate their comparisons against the initial state", () =>
  onEtcd(async (client) => {
    await put(client, "a", "1");
    const inner = opTxn({ if: [is("a", "1")], then: [opPut("b", "then"), opGet("a")], else: [opPut("b", "else")] });
    expect(await txn(client, { then: [opPut("a", "2"), inner, opGet("b")] })).toBe(
      "then, put, (then, put, [a=2]/1), [b=then]/1",
    );
    expect(await txn(client, { then: [inner, opTxn({ then: [opDelete("a")] })] })).toBe(
      "then, (else, put), (then, deleted 1)",
    );
  }));

test("a put in a transaction supports ignore_value", () =>
  onEtcd(async (client) => {
    await put(client, "a", "1");
    expect(await txn(client, { then: [opPut("a", "", { ignore_value: true, prev_kv: true }), opPut("c", "3")] })).toBe(
      "then, put over a=1, put",
    );
    await expect(txn(client, { then: [opPut("b", "", { ignore_value: true }), opPut("d", "4")] })).rejects.toThrow(
      "etcdserver: key not found",
    );
    expect(await range(client, "a", "z")).toMatchObject({ found: "a=1 c=3" });
  }));

test("a range comparison succeeds only if it holds for every key in the range", () =>
  onEtcd(async (client) => {
    await put(client, "a1", "x");
    await put(client, "a2", "x");
    expect(await txn(client, { if: [is("a", "x", "b")], then: [opGet("a1")] })).toBe("then, [a1=x]/1");
    await put(client, "a3", "y");
    expect(await txn(client, { if: [is("a", "x", "b")] })).toBe("else");
    expect(await txn(client, { if: [is("b", 0, "c")] })).toBe("then");
  }));

test("comparisons with an unknown operator or target behave as in etcd", () =>
  onEtcd(async (client) => {
    await put(client, "a", "1");
    const then = [opPut("b", "2")];
    expect(await txn(client, { if: [{ ...is("a", 9), result: 9 }], then })).toBe("then, put");
    expect(await txn(client, { if: [{ ...is("a", 9), target: 9 }], then })).toBe("then, put");
    expect(await txn(client, { if: [{ ...is("a", 9), target: 9, result: 1 }], then })).toBe("else");
  }));

test("a range comparison also selects the branch of a transaction that writes", () =>
  onEtcd(async (client) => {
    const guarded = (then = [opPut("done", "1")]): Promise<string> =>
      txn(client, { if: [is("a", "x", "b"), is("lock", 0, "locl")], then, else: [opDelete("a3"), opGet("a", "b")] });
    expect(await guarded()).toBe("else, deleted 0, []/0");
    await put(client, "a1", "x");
    await put(client, "a3", "y");
    expect(await guarded()).toBe("else, deleted 1, [a1=x]/1");
    expect(await guarded()).toBe("then, put");
    await put(client, "lock/1", "");
    expect(await guarded()).toBe("else, deleted 0, [a1=x]/1");
    const inner = opTxn({ if: [is("lock", 1, "locl")], then: [opPut("a1", "", { ignore_value: true })] });
    expect(await txn(client, { if: [is("a", "y", "b")], else: [inner, opGet("a1")] })).toBe(
      "else, (then, put), [a1=x]/1",
    );
    const all = is("a", 0, "\0");
    expect(await txn(client, { if: [{ ...all, result: 1, version: -1 }], then: [opPut("b", "1")] })).toBe("then, put");
  }));

test("a nested transaction cannot delete a key that another nested transaction has put", () =>
  withEtcdNode(async (client) => {
    const inner = [opTxn({ then: [opPut("a", "1")] }), opTxn({ then: [opDelete("a")], if: [is("b", 0)] })];
    await expect(txn(client, { then: inner })).rejects.toThrow("etcdserver: duplicate key given in txn request");
    await put(client, "b", "1");
    expect(await txn(client, { then: inner })).toBe("then, (then, put), (else)");
  }));

test("nested transactions are limited to 64 times the operation limit in total", () =>
  withEtcdNode(async (client) => {
    const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);
    const nested = (count: number) =>
      times(count, opTxn({ else: times(count, opTxn({ else: times(count, opGet("a")) })) }));
    expect(await txn(client, { else: nested(19) })).toBe("then"); // 7,239 operations
    await expect(txn(client, { else: nested(20) })).rejects.toThrow("too many operations"); // 8,420
  }));

test("a transaction with duplicate keys or too many operations is rejected", () =>
  onEtcd(async (client) => {
    const twice = "etcdserver: duplicate key given in txn request";
    await expect(txn(client, { then: [opPut("a", "1"), opPut("a", "2")] })).rejects.toThrow(twice);
    await expect(txn(client, { else: [opPut("a", "1"), opDelete("a", "b")] })).rejects.toThrow(twice);
    await expect(txn(client, { then: [opPut("a", "1"), opTxn({ else: [opPut("a", "2")] })] })).rejects.toThrow(twice);
    const both = opTxn({ if: [is("a", "1")], then: [opPut("a", "1")], else: [opPut("a", "2")] });
    expect(await txn(client, { then: [both] })).toBe("then, (else, put)");
    const many = Array.from({ length: 129 }, (_, i) => opPut(`k${i}`, ""));
    await expect(txn(client, { then: many })).rejects.toThrow("etcdserver: too many operations in txn request");
    expect(
      await txn(client, {
        then: many.slice(1).map(({ request_put }) => opPut(String(request_put?.key), "", { prev_kv: true })),
      }),
    ).toMatch(/^then(, put){128}$/);
  }));

test("a compare-and-swap writes only at the expected revision, and otherwise returns the current key", () =>
  onEtcd(async (client) => {
    const swap = (mod_revision: number, value: string, { get = opGet("a"), lease = 0 } = {}): Promise<string> =>
      txn(client, {
        if: [{ ...is("a", 0), target: 2, mod_revision }],
        then: [opPut("a", value, { lease })],
        else: [get],
      });
    expect(await swap(1, "x")).toBe("else, []/0");
    expect(await swap(0, "1")).toBe("then, put");
    expect(await swap(0, "x")).toBe("else, [a=1]/1");
    expect(await swap(-1, "x")).toBe("else, [a=1]/1");
    expect(await swap(0, "x", { get: opGet("b") })).toBe("else, []/0");
    expect(await swap(0, "x", { get: opGet("a", "", { count_only: true }) })).toBe("else, []/1");
    expect(await swap(0, "x", { lease: 404 })).toBe("else, [a=1]/1");
    expect(await txn(client, { if: [is("a", 0)], then: [opPut("a", "x")] })).toBe("else");
    expect(await txn(client, { if: [is("a", 0)], then: [opPut("b", "x")] })).toBe("else");
    expect(await txn(client, { if: [is("0", 0, "z")], then: [opPut("0", "x")] })).toBe("else");
    const { revision } = await range(client, "a");
    await expect(swap(revision, "x", { lease: 404 })).rejects.toThrow("requested lease not found");
    const rivals = await Promise.all([swap(revision, "2"), swap(revision, "2"), swap(revision, "2")]);
    expect(rivals.sort()).toEqual(["else, [a=2]/1", "else, [a=2]/1", "then, put"]);
  }));

test("a create that races with a delete never reports a conflict with a missing key", () =>
  onEtcd(async (client) => {
    for (let round = 0; round < 20; round++) {
      await put(client, "a", "old");
      const [created] = await Promise.all([
        txn(client, { if: [is("a", 0)], then: [opPut("a", "new")], else: [opGet("a")] }),
        txn(client, { then: [opDelete("a")] }),
      ]);
      const { found } = await range(client, "a");
      expect(created).toBe(found === "a=new" ? "then, put" : "else, [a=old]/1");
    }
  }));

test("a request with too many elements is rejected before it is fully decoded", () =>
  withEtcdNode(async (client) => {
    // Each request is malformed at its end, so a full decoding would report another error.
    const tooMany = "etcdserver: too many operations in txn request";
    const repeated = (...field: number[]) =>
      Buffer.concat([Buffer.alloc(1_000_000, Uint8Array.from(field)), Uint8Array.of(0x80)]);
    for (const tag of [0x0a, 0x12, 0x1a])
      await expect(client.grpc.call("/etcdserverpb.KV/Txn", repeated(tag, 0))).rejects.toThrow(tooMany);
    await expect(client.grpc.call("/etcdserverpb.Cluster/MemberAdd", repeated(0x0a, 0))).rejects.toThrow(
      "request is too large",
    );
    const post = async (path: string, body: string) =>
      (await fetch(client.url + path, { method: "POST", body })).text();
    const list = (name: string) => `{"${name}":[${"{},".repeat(200_000)}]}`;
    for (const name of ["compare", "success", "unknown"])
      expect(await post("/v3/kv/txn", list(name))).toContain(tooMany);
    for (const path of ["/v3/kv/range", "/v3/watch"])
      expect(await post(path, list("unknown"))).toContain("request is too large");
    expect(await post("/v3/kv/range", JSON.stringify({ key: "YQ==", unknown: '\\",{['.repeat(20_000) }))).toContain(
      "header",
    );
  }));

test("the largest nested transaction is accepted over gRPC and as JSON", () =>
  withEtcdNode(async (client) => {
    const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);
    const inner = opTxn({
      if: times(64, is("a", "1")),
      then: times(63, opGet("a", "b")),
      else: times(64, opGet("a", "b")),
    });
    expect(await txn(client, { else: times(64, inner) })).toBe("then"); // 8,192 operations
    const get = { request_range: { key: "YQ==", range_end: "Yg==", limit: 1, keys_only: true } };
    const compare = times(64, { key: "YQ==", target: "VALUE", result: "EQUAL", value: "MQ==" });
    const failure = times(64, { request_txn: { compare, success: times(63, get), failure: times(64, get) } });
    const response = await fetch(`${client.url}/v3/kv/txn`, { method: "POST", body: JSON.stringify({ failure }) });
    expect(await response.json()).toMatchObject({ succeeded: true });
  }));

/** A request needs the permissions of all its parts, whichever of them would run. A denial reveals and changes nothing. */
import { expect, test } from "bun:test";
import type { EtcdOptions } from "../../../../src/protocols/etcd/settings.ts";
import { bytes, type EtcdClient, withEtcdCluster } from "../../../protocols/etcd/etcd_cluster.ts";
import { is, opDelete, opGet, opPut, opTxn, put, range, type Txn, txn } from "../../../protocols/etcd/kv_calls.ts";
import { enableUsers, post } from "../../../protocols/etcd/more_calls.ts";

const denied = "etcdserver: permission denied";

interface Clients {
  readonly anonymous: EtcdClient;
  readonly root: EtcdClient;
  /** May read and write `a` to `l`, only read `r` to `s`, and only write `w` to `x`. Connected to a follower. */
  readonly app: EtcdClient;
  /** Calls the JSON gateway as `app`, and returns the error message or "ok". */
  readonly call: (path: string, body: object) => Promise<string>;
  /** The revision and the leases. */
  readonly state: () => Promise<unknown>;
}

function withApp(use: (clients: Clients) => Promise<void>, settings: EtcdOptions = {}): Promise<void> {
  const run = async (anonymous: EtcdClient): Promise<void> => {
    for (const key of ["a", "r", "w", "z"]) await put(anonymous, key, "1");
    const signIn = await enableUsers(anonymous);
    const tokenOf = async (name: string): Promise<string> =>
      String((await post(anonymous, "auth/authenticate", { name, password: "secret" }))["token"]);
    const [rootToken, appToken] = [await tokenOf("root"), await tokenOf("app")];
    const send = async (authorization: string, path: string, body: object): Promise<Record<string, unknown>> => {
      const request = { method: "POST", headers: { authorization }, body: JSON.stringify(body) };
      return (await (await fetch(`${anonymous.url}/v3/${path}`, request)).json()) as Record<string, unknown>;
    };
    for (const perm of [
      { permType: "READ", key: btoa("r"), range_end: btoa("s") },
      { permType: "WRITE", key: btoa("w"), range_end: btoa("x") },
      { permType: "READWRITE", key: btoa("own/0"), range_end: btoa("own/g") },
    ])
      await send(rootToken, "auth/role/grant", { name: "app", perm });
    const [root, app] = [await signIn(anonymous, "root"), await signIn(anonymous)];
    await use({
      anonymous,
      root,
      app,
      call: async (path, body) => ((await send(appToken, path, body))["message"] as string | undefined) ?? "ok",
      state: async () => [(await range(root, "a")).revision, (await send(rootToken, "lease/leases", {}))["leases"]],
    });
  };
  return withEtcdCluster(run, settings);
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "ok",
    (error: Error) => error.message,
  );
}

test("a transaction needs the permissions of both branches at every depth", () =>
  withApp(async ({ app, state }) => {
    const forbidden = {
      get: opGet("z"),
      "get of a range": opGet("a", "z"),
      "get at a revision": opGet("z", "", { revision: 2 }),
      count: opGet("w", "x", { count_only: true }),
      put: opPut("r", "2"),
      "put with prev_kv": opPut("w", "2", { prev_kv: true }),
      "put with ignore_value": opPut("r", "", { ignore_value: true }),
      "put with ignore_lease": opPut("w", "2", { ignore_lease: true }),
      delete: opDelete("r"),
      "delete of a range": opDelete("k", "m"),
      "delete with prev_kv": opDelete("w", "x", true),
      comparison: opTxn({ if: [is("w", "1")] }),
      "comparison of a range": opTxn({ if: [is("a", "1", "z")] }),
    };
    const permitted = {
      nothing: [],
      get: [opGet("a")],
      "serializable get": [opGet("a", "", { serializable: true })],
      "get at a future revision": [opGet("a", "", { revision: 1000 })],
      put: [opPut("b", "2")],
      "put with ignore_value": [opPut("a", "", { ignore_value: true })],
      "put with ignore_value of a missing key": [opPut("c", "", { ignore_value: true })],
      "nested put": [opTxn({ then: [opPut("b", "2")] })],
    };
    const before = await state();
    const served: string[] = [];
    for (const [unused, operation] of Object.entries(forbidden)) {
      for (const [used, operations] of Object.entries(permitted)) {
        const shapes: Record<string, Txn> = {
          else: { if: [is("a", "1")], then: operations, else: [operation] },
          then: { if: [is("a", "2")], then: [operation], else: operations },
          nested: { then: [...operations, opTxn({ else: [opTxn({ else: [operation] })] })] },
        };
        for (const [shape, request] of Object.entries(shapes))
          if ((await outcomeOf(txn(app, request))) !== denied) served.push(`${used}, with ${unused} in ${shape}`);
      }
    }
    expect(served).toEqual([]);
    expect(await state()).toEqual(before);
  }));

test("a transaction needs only the permissions of its comparisons and operations", () =>
  withApp(async ({ app }) => {
    const nested = opTxn({ if: [is("r", "1", "s")], then: [opPut("w", "2"), opGet("r")], else: [opDelete("w1", "x")] });
    const request = { if: [is("r", "1")], then: [nested], else: [opPut("a", "", { ignore_value: true })] };
    expect(await txn(app, request)).toBe("then, (then, put, [r=1]/1)");
    expect(await txn(app, { then: [opGet("z", "a")] })).toBe("then, []/0");
  }));

test("puts, deletes and ranges are denied whether or not the key exists", () =>
  withApp(async ({ app, call, state }) => {
    const before = await state();
    for (const suffix of ["", "-missing"]) {
      for (const flags of [{ ignore_value: true }, { ignore_lease: true }, { prev_kv: true }])
        for (const key of ["r", "w", "z"]) expect(await outcomeOf(put(app, key + suffix, "", flags))).toBe(denied);
      expect(await outcomeOf(put(app, `r${suffix}`, "", { lease: 7 }))).toBe(denied);
      for (const key of ["r", "w"])
        expect(await call("kv/deleterange", { key: btoa(key + suffix), prev_kv: true })).toBe(denied);
    }
    const ranges = [{}, { limit: 1 }, { count_only: true }, { sort_order: 2, limit: 1 }, { min_mod_revision: 99 }];
    for (const options of [...ranges, { revision: 1000 }, { serializable: true }]) {
      expect(await outcomeOf(range(app, "a", "z", options))).toBe(denied);
      expect(await call("kv/range", { key: btoa("a"), range_end: btoa("z"), ...options })).toBe(denied);
    }
    expect(await state()).toEqual(before);
  }));

test("only a caller with permission learns that the quota is exceeded", () =>
  withApp(
    async ({ anonymous, app }) => {
      const value = "x".repeat(20_000);
      const outcomes = (client: EtcdClient, key: string): Promise<string[]> =>
        Promise.all(
          [
            put(client, key, value),
            txn(client, { if: [is(key, 0)], then: [opPut(key, value)] }),
            txn(client, { then: [opPut("a", value), opPut(`${key}2`, "")] }),
          ].map(outcomeOf),
        );
      expect(await outcomes(app, "b")).toEqual(Array(3).fill("etcdserver: mvcc: database space exceeded"));
      expect(await outcomes(app, "z")).toEqual(Array(3).fill(denied));
      expect(await outcomes(anonymous, "b")).toEqual(Array(3).fill("etcdserver: user name is empty"));
    },
    { quotaBytes: 10_000 },
  ));

test("a denied lock or campaign leaves neither a key nor a lease", () =>
  withApp(async ({ root, call, state }) => {
    expect(await call("lease/grant", { ID: 7, TTL: 600 })).toBe("ok");
    await put(root, "r/7", "", { lease: 7, value: bytes("held") });
    const before = await state();
    // The user may write its own key in the queue `own`, but may not read the whole queue.
    for (const name of ["r", "w", "z", "own"]) {
      for (const lease of [0, 7, 8]) {
        expect(await call("lock/lock", { name: btoa(name), lease })).toBe(denied);
        expect(await call("election/campaign", { name: btoa(name), lease })).toBe(denied);
      }
    }
    for (const rev of [1, (await range(root, "r/7")).revision]) {
      const leader = { name: btoa("r"), key: btoa("r/7"), rev, lease: 7 };
      expect(await call("election/proclaim", { leader })).toBe(denied);
      expect(await call("election/resign", { leader })).toBe(denied);
    }
    expect(await call("lock/unlock", { key: btoa("r/7") })).toBe(denied);
    expect(await call("election/leader", { name: btoa("w") })).toBe(denied);
    expect(await state()).toEqual(before);
    expect(await call("lock/lock", { name: btoa("b") })).toBe("ok");
  }));

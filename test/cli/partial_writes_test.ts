/** What a command or call that sends several writes reports if it fails after some of them have taken effect. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/connect.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { startEtcdServer } from "../../src/protocols/etcd/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";
import { listen, serve } from "../helpers/runtime.ts";
import { until } from "../helpers/until.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { commandsWith } from "./in_process.ts";

interface Scene {
  readonly root: Client;
  /** May read every key, and write the keys under `app/`. */
  readonly writer: Client;
  /** Runs a command as the writer, and returns its error. */
  readonly errorOf: (line: string, input?: string) => Promise<Record<string, unknown>>;
  readonly asRoot: (line: string) => Promise<string>;
  readonly keys: () => Promise<readonly string[]>;
}

function withWriter(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const proa = commandsWith({ env: { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s" } });
    const asRoot = (line: string) => proa(`PROA_USER=root:${passwords.root} proa ${line}`);
    await asRoot("role grant writing read --prefix '' --allow-empty-prefix");
    const clientOf = (user: "root" | "writer") =>
      connect({ endpoints: [node.endpoint], credentials: { user, password: passwords[user] }, timeoutMs: 20_000 });
    using root = clientOf("root");
    using writer = clientOf("writer");
    const errorOf = async (line: string, input?: string) => {
      const output = await proa(`PROA_USER=writer:${passwords.writer} proa ${line} --json`, input);
      return JSON.parse(output.split("\n").find((text) => text.startsWith('{"error"'))).error;
    };
    const keys = async () => (await root.range({}, { keysOnly: true })).items.map(({ keyText }) => keyText);
    await body({ root, writer, errorOf, asRoot, keys });
  });
}

const denial = (applied: string, hint: RegExp) => ({ exit: 8, applied, hint: expect.stringMatching(hint) });

test("a denied import counts the keys that it has written beside the denied key", () =>
  withWriter(async ({ errorOf, keys }) => {
    expect(await errorOf("kv import - --from env", "admin=1\nb=1\n")).toMatchObject(denial("no", /^root can grant/));
    expect(await errorOf("kv import - --from yaml", "admin: 1\napp/a: 1\napp/b: 1\n")).toMatchObject(
      denial("unknown", /^2 keys were already imported.*role grant/),
    );
    expect(await keys()).toEqual(["app/a", "app/b"]);
  }));

test("a denied import reports the keys that it has only deleted", () =>
  withWriter(async ({ root, errorOf, keys }) => {
    const names = ["admin", ...Array.from({ length: 128 }, (_, at) => `app/${100 + at}`)];
    await Promise.all(names.map((name) => root.put(name, "1")));
    expect(
      await errorOf(
        "kv import - --from yaml --prefix '' --delete --allow-empty-prefix --allow-shrink",
        "app/100: 1\nadmin: 1\nb: 1\n",
      ),
    ).toMatchObject(denial("no", /^root can grant/));
    await root.put("app/last", "1");
    expect(
      await errorOf("kv import - --from yaml --prefix '' --delete --allow-empty-prefix --allow-shrink", "app/100: 1\n"),
    ).toMatchObject(denial("unknown", /^some keys may be/));
    expect(await keys()).not.toContain("app/last");
  }));

async function withEtcd(body: (source: Client, url: string) => Promise<void>): Promise<void> {
  await withSingleNode(async ({ client, service }) => {
    const server = await startEtcdServer({
      ...{ service: service.context, runtime: { serve, listen }, logger: silentLogger },
      ...{ hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [] },
    });
    await body(client, `http://127.0.0.1:${server.port}`).finally(() => server.stop());
  });
}

test("a denied import from etcd reports its deletes, and the changes that it has followed", () =>
  withWriter(({ root, errorOf, keys }) =>
    withEtcd(async (source, url) => {
      // The last key is deleted by a transaction of its own.
      const names = ["admin", ...Array.from({ length: 128 }, (_, at) => `app/${100 + at}`)];
      await Promise.all(names.map((name) => root.put(name, "1")));
      expect(await errorOf(`kv import --from etcd ${url} --delete --allow-empty-input --allow-shrink`)).toMatchObject(
        denial("unknown", /^some keys/),
      );
      expect(await keys()).toEqual(names.slice(0, -1));

      await source.put("app/a", "1");
      const following = errorOf(`kv import --from etcd ${url} --follow`);
      await until("the first key is imported", async () => (await keys()).includes("app/a"));
      await source.txn({ then: ["admin", "app/b"].map((key) => ({ put: key, value: "2" })) });
      expect(await following).toMatchObject(denial("unknown", /^2 keys were already imported/));
    }),
  ));

/** Together, the values exceed one revision. */
const large = new Uint8Array(4_000_000);

test("a denied revert reports the keys that it has restored beside the denied key", () =>
  withWriter(async ({ root, errorOf, keys }) => {
    const names = ["admin", ...Array.from({ length: 16 }, (_, at) => `app/${10 + at}`)];
    for (const name of names) await root.put(name, large.subarray(0, 500_000));
    const { revision } = await root.deleteRange({});
    expect(await errorOf(`kv revert --start a --end app/12 --rev ${revision - 1}`)).toMatchObject(
      denial("no", /^root/),
    );
    expect(
      await errorOf(`kv revert --prefix a --allow-unseparated-prefix --rev ${revision - 1} --no-atomic`),
    ).toMatchObject(denial("unknown", /^some keys may be reverted already.*role grant.*kv revert/));
    expect(await keys()).toEqual(names.slice(1, 16));
  }));

test("an undo that is denied after its first revision has an unknown outcome", () =>
  withWriter(async ({ root, writer, asRoot }) => {
    for (const key of ["app/a", "app/b"]) await root.put(key, large, { large: true });
    const applied = await writer.apply("app/", { a: "1", b: "1" }, { failOnHotfix: false });
    await asRoot("role grant writing write app/a");
    await asRoot("role revoke writing --prefix app/");
    expect(await rejection(applied.undo({ atomic: false }))).toMatchObject({
      name: "UnknownOutcomeError",
      code: "FORBIDDEN",
      applied: "unknown",
    });
    expect((await root.get("app/a")).value).toHaveLength(large.length);
  }));

test("a batch whose input fails after a write does not report that nothing was applied", () =>
  withWriter(async ({ errorOf, keys }) => {
    const error = await errorOf("kv batch", `put app/a 1\nput app/b ${"x".repeat(9 * 2 ** 20)}\n`);
    expect([error, await keys()]).toMatchObject([{ code: "TOO_LARGE", applied: "unknown" }, ["app/a"]]);
  }));

/** Export, import, revert and delete, against the entries of every kind of lock. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { silentLogger } from "../../src/lib/logger.ts";
import type { Client } from "../../src/mod.ts";
import { startEtcdServer } from "../../src/protocols/etcd/mod.ts";
import { commandsWith } from "../cli/in_process.ts";
import { type TestNode, withSingleNode } from "../cluster/single_node.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { run } from "../helpers/run.ts";
import { listen, serve } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { enableUsers, passwords } from "../service/users.ts";

const noEtcdctl = missing(["etcdctl"]);

interface Scene extends TestNode {
  readonly client: Client;
  /** The URL of the etcd API. */
  readonly etcd: string;
  readonly cwd: string;
  readonly proa: ReturnType<typeof commandsWith>;
  /** Starts a program that runs until the test ends. Returns a function that gives its stderr so far. */
  readonly start: (program: string, line: string) => () => string;
  /** Calls the JSON gateway of the etcd API. */
  readonly call: (path: string, body: object) => Promise<void>;
  /** Every key except `jobs/plain` and `worker/1`, with its lease and revision. */
  readonly entries: () => Promise<readonly string[]>;
}

const ordinary = ["jobs/plain", "worker/1"];
const [etcdEntries, proaEntries] = [5, 4];
/** The entries of etcd that have a value. */
const candidates = 2;
const allEntries = etcdEntries + proaEntries;
/** An ID as etcd chooses it, which proa stores under another ID. */
const longId = 0x694d_7a1b_2c3d_4e5fn;

function onNode(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withSingleNode((node) =>
    inTempDirectory(async (cwd) => {
      const { client, endpoint, service } = node;
      await using running = new AsyncDisposableStack();
      const server = await startEtcdServer({
        ...{ service: service.context, runtime: { serve, listen }, logger: silentLogger },
        ...{ hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [] },
      });
      running.defer(() => server.stop());
      const etcd = `http://127.0.0.1:${server.port}`;
      const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s", ETCDCTL_ENDPOINTS: etcd, TMPDIR: cwd };
      await body({
        ...{ ...node, etcd, cwd, proa: commandsWith({ cwd, env }) },
        start(program, line) {
          const child = spawn(program, line.split(" "), { env });
          running.defer(() => void child.kill("SIGKILL"));
          let stderr = "";
          child.stderr.on("data", (text) => (stderr += String(text)));
          return () => stderr;
        },
        async call(path, json) {
          const response = await fetch(`${etcd}/v3/${path}`, { method: "POST", body: JSON.stringify(json) });
          expect(response.status, await response.text()).toBe(200);
        },
        entries: async () =>
          (await Array.fromAsync(client.scan({})))
            .filter(({ keyText }) => !ordinary.includes(keyText))
            .map(({ keyText, lease, modRevision }) => `${keyText} ${lease} ${modRevision}`),
      });
    }),
  );
}

/** Runs `body` on a node with two ordinary keys, and with locks of every kind. `worker/1` is on the lease 1. */
function lockTest(title: string, body: (scene: Scene) => Promise<void>, { usesEtcdctl = false } = {}): void {
  const reason = usesEtcdctl ? noEtcdctl : null;
  test.skipIf(reason !== null)(title + leftOut(reason), () =>
    onNode(async (scene) => {
      await scene.client.put("worker/1", "", { ttlMs: 600_000 });
      await scene.client.put("jobs/plain", "1");
      await takeLocks(scene, usesEtcdctl);
      await body(scene);
    }),
  );
}

async function takeLocks({ client, start, call, entries }: Scene, usesEtcdctl: boolean): Promise<void> {
  for (const [at, line] of ["lock jobs/lock", "lock jobs/lock", "elect jobs/elect me"].entries()) {
    const [, name, value = ""] = line.split(" ");
    const id = longId - BigInt(at + 1);
    if (usesEtcdctl) start("etcdctl", line);
    else await putOnLease(call, `${name}/${id.toString(16)}`, value, id);
  }
  await lockThroughService(call, "jobs/service", longId);
  await call("lease/grant", { ID: "-5000", TTL: 600 });
  await call("election/campaign", { name: btoa("jobs/campaign"), lease: "-5000", value: btoa("me") });
  await client.lock("one");
  void client.lock("one").catch(() => undefined); // waits until the client is closed
  await client.lock("many", { holders: 2 });
  await client.election("chief").campaign("me");
  await until("every client is in its queue", async () => (await entries()).length === allEntries);
}

async function deleteCandidates({ proa }: Scene): Promise<void> {
  for (const key of ["jobs/campaign/-1388", `jobs/elect/${(longId - 3n).toString(16)}`])
    expect(await proa(`proa del ${key} -q`)).toBe("");
}

async function putOnLease(call: Scene["call"], key: string, value: string, id: bigint): Promise<void> {
  await call("lease/grant", { ID: String(id), TTL: 600 });
  await call("kv/put", { key: btoa(key), value: btoa(value), lease: String(id) });
}

async function lockThroughService(call: Scene["call"], name: string, id: bigint): Promise<string> {
  await call("lease/grant", { ID: String(id), TTL: 600 });
  await call("lock/lock", { name: btoa(name), lease: String(id) });
  return `${name}/${id.toString(16)}`;
}

lockTest("an export omits the keys of locks, and reports leases that its format cannot hold", async (scene) => {
  const { client, proa } = scene;
  await client.put("/proa/lock/period", "7");
  const revision = await client.revision();
  for (const path of ["a.jsonl", "a.json", "a.yaml", "a/"]) {
    const said = await proa(`proa kv export ${path}`);
    expect(said).toContain(`exported ${2 + candidates} keys`);
    expect(said).toContain(`omitted ${allEntries - candidates + 1} keys of locks`);
    expect(said.includes(`${1 + candidates} keys have a lease`)).toBe(path !== "a.jsonl");
  }
  expect(await proa("proa kv export --prefix jobs/ --format env -q")).toBe("plain=1\n");
  await client.deleteRange({});
  for (const prefix of ["/proa/lock/o", "jobs/lo", "jobs/service/694d"]) {
    const said = await proa(
      `proa kv export --prefix ${prefix} --allow-unseparated-prefix --rev ${revision} --json b.yaml`,
    );
    expect(JSON.parse(said)).toMatchObject({ exported: 0, locks: prefix.includes("service") ? 1 : 2 });
  }
});

lockTest(
  "an import neither changes a live entry nor recreates a released entry",
  async (scene) => {
    const { client, proa, entries, etcd, cwd } = scene;
    const live = await entries();
    // An export of 0.3.0 has these records, which include the entries.
    writeFileSync(join(cwd, "old.jsonl"), await proa("proa ls --values --output jsonl"));
    const dump = await run("etcdctl", ["--endpoints", etcd, "get", "--prefix", "", "-w", "json"]);
    writeFileSync(join(cwd, "etcd.json"), dump.stdout);
    await proa("proa space create copy");
    const { items } = await client.range({});
    const document = JSON.stringify(Object.fromEntries(items.map(({ keyText }) => [keyText, "changed"])));
    for (const input of ["old.jsonl", "etcd.json --from etcd", `--from etcd ${etcd}`]) {
      for (const options of ["", "--delete --prefix '' --allow-empty-prefix"]) {
        expect(await proa(`proa kv import ${input} ${options}`)).toContain(`skipped ${allEntries} keys of locks`);
        expect(await proa(`proa kv import ${input} ${options} --without-leases --space copy -q`)).toBe("");
        expect(await proa("proa ls --space copy")).toBe("jobs/plain\nworker/1\n");
      }
      expect(await proa(`proa kv import ${input} --dry-run`)).toContain("0 added, 0 changed, 0 deleted");
    }
    await proa("proa kv import old.jsonl --prefix new/ --without-leases --space copy");
    expect(await proa("proa ls new/ --space copy")).toBe("new/jobs/plain\nnew/worker/1\n");
    for (const options of ["", "--delete --prefix '' --allow-empty-prefix"]) {
      const said = await proa(`proa kv import --from json --json ${options}`, document);
      expect(JSON.parse(said)).toMatchObject({ locks: allEntries });
    }
    expect(await proa("proa kv import --prefix /proa/lock/", "one/9: x\n")).toContain("skipped 1 keys of locks");
    expect(await proa("proa kv import --prefix '' --delete --allow-empty-prefix", "a: 1\n")).toContain("deleted 2");
    await client.delete("a");
    expect(await entries()).toEqual(live);
  },
  { usesEtcdctl: true },
);

lockTest("an import from a running etcd leaves the entries of the target, and copies none", async (scene) => {
  const { proa, start, call, entries, etcd, client } = scene;
  await proa("proa space create copy");
  const notes = start(proaBinary(), `kv import --from etcd ${etcd} --follow --space copy`);
  await until("the import follows", () => notes().includes("following"));
  await lockThroughService(call, "later", longId + 1n);
  await client.put("leased", "1", { ttlMs: 600_000 });
  await client.put("claim", "old", { ttlMs: 600_000 });
  await proa("proa put claim moved --ttl 10m --space copy");
  await client.delete("claim");
  await client.put("plain", "1");
  await until("the key is copied", async () => (await proa("proa get plain --space copy")) === "1");
  await client.put("plain", "2"); // an earlier change may have been in the same batch
  await until("the change is copied", async () => (await proa("proa get plain --space copy")) === "2");
  expect(await proa("proa ls --space copy")).toBe("claim\njobs/plain\nplain\n");

  for (const key of ["leased", "plain"]) await client.delete(key);
  const live = await entries();
  await onNode(async (empty) => {
    const line = `proa kv import --from etcd ${empty.etcd.slice("http://".length)} --delete`;
    expect(await proa(line)).toMatch(/the input is empty.*exit 2$/s);
    expect(await proa(`${line} --allow-empty-input`)).toContain("deleted 2");
  });
  expect(await entries()).toEqual(live);
});

lockTest("an import of the same value keeps the lease of a key, and another value reports the loss", async (scene) => {
  const { client, proa } = scene;
  for (const options of ["", "--delete"]) {
    await proa(`proa kv import --prefix worker/ ${options}`, '1: ""\n');
    expect(await client.get("worker/1")).toMatchObject({ lease: 1 });
  }
  expect(await proa("proa kv import --prefix worker/", "1: new\n")).toContain("1 keys had a lease");
  expect(await client.get("worker/1")).toMatchObject({ lease: 0, text: "new" });
});

lockTest("a revert neither deletes a live entry nor restores a released entry", async (scene) => {
  const { client, proa, call, entries } = scene;
  const live = await entries();
  const key = await lockThroughService(call, "jobs/released", longId + 1n);
  const revision = await client.revision();
  await call("lock/unlock", { key: btoa(key) }); // the lease lives on
  expect(await proa(`proa kv revert --allow-empty-prefix --prefix '' --rev ${revision} --dry-run`)).toContain(
    "0 added, 0 changed, 0 deleted\n",
  );
  expect(await proa(`proa kv revert --allow-empty-prefix --prefix '' --rev ${revision}`)).toContain(
    `${key}: it belongs to a lock`,
  );
  const said = await proa("proa kv revert --allow-empty-prefix --prefix '' --rev 1");
  expect([said.match(/belongs to a lock/g)?.length, /deleted \d+/.exec(said)?.[0]]).toEqual([allEntries, "deleted 2"]);
  expect(await entries()).toEqual(live);
});

lockTest("a range delete keeps the entries of etcd, and names the locks of proa that it ends", async (scene) => {
  const { client, proa, entries } = scene;
  await deleteCandidates(scene);
  const kept = (await entries()).filter((entry) => entry.startsWith("jobs/"));
  expect(await proa("proa del --prefix jobs/ --dry-run -q")).toBe("would delete 1 keys\njobs/plain\n");
  const ended = await proa("proa del --prefix /proa/lock/m --allow-unseparated-prefix");
  expect(ended).toContain("ended the lock many");
  await client.deleteRange({ prefix: "/proa/lock/" });
  const said = await proa("proa del --prefix '' --allow-empty-prefix --json");
  const lines = said.trim().split("\n");
  expect(JSON.parse(lines.at(-1) ?? "")).toEqual({ revision: expect.any(Number), deleted: expect.any(Number) });
  expect(lines.filter((line) => line.includes("proa lease revoke")).length).toBe(etcdEntries - candidates);
  expect((await entries()).filter((entry) => entry.startsWith("jobs/"))).toEqual(kept);
  expect(await proa("proa ls")).not.toMatch(/worker\/1|jobs\/plain/);

  const onlyLock = await proa("proa del --prefix jobs/service/");
  expect(onlyLock).toEndWith("exit 5");
  await proa(/proa lease revoke \d+/.exec(onlyLock)?.[0] ?? "");
  expect(await proa("proa ls jobs/service/")).toBe("");
});

test("a key that may be a candidate is exported, prevents a range delete and is not restored, whatever its value", () =>
  onNode(async ({ client, proa, call }) => {
    for (const [at, value] of ["me", "10.0.0.1:80", '{"Op":0,"Addr":"web"}'].entries()) {
      const id = longId + BigInt(at);
      const key = `${at}/web/${id.toString(16)}`;
      await client.put(`${at}/plain`, "1");
      await putOnLease(call, key, value, id);
      const revision = await client.revision();
      expect(await proa(`proa kv export --prefix ${at}/ a.json`)).toContain("exported 2 keys");
      expect(await proa(`proa del --prefix ${at}/ --dry-run`)).toMatch(/etcd election.*exit 6$/s);
      const said = await proa(`proa del --prefix ${at}/`);
      expect(said).toMatch(/etcd election.*exit 6$/s);
      expect(await client.revision()).toBe(revision);
      await client.delete(key);
      await proa(`proa kv revert --prefix ${at}/ --rev ${revision}`);
      expect(await client.get(key)).toBe(null);
      await call("kv/put", { key: btoa(key), value: btoa(value), lease: String(id) });
      await proa(/proa lease revoke \d+/.exec(said)[0]);
      expect(await proa(`proa del --prefix ${at}/`)).toContain("deleted=1");
    }
    await putOnLease(call, "padded/0000000000abcdef", "web", 0xab_cdefn); // as etcdctl prints an ID
    expect(await proa("proa del --prefix padded/")).toContain("deleted=1");
  }));

test("no format imports a key that is named by its lease, even into a store that has never had it", () =>
  onNode(async ({ client, proa, call }) => {
    const ids = [0xabc_def0_1234n, longId, -5000n];
    for (const id of ids) await putOnLease(call, `app/${id.toString(16)}`, "web1.example.org", id);
    await putOnLease(call, "app/web 1%/0000000000abcdef", "10.0.0.1:80", 0xab_cdefn);
    await client.put("app/audit/abcdef01234", "kept\n\n");
    await proa("proa space create copy");
    for (const file of ["a.jsonl", "a.json --flatten", "a.yaml", "a/"]) {
      expect(await proa(`proa kv export --prefix app/ ${file.split(" ")[0]}`)).toContain("exported 5 keys");
      expect(await proa(`proa kv import --prefix new/ --space copy ${file}`)).toContain("skipped 4 keys");
      expect(await proa("proa ls --space copy")).toBe("new/audit/abcdef01234\n");
      expect(await proa("proa get new/audit/abcdef01234 --space copy")).toBe("kept\n\n");
    }
    for (const format of ["env", "json", "yaml"]) {
      const text = await proa(`proa kv export --prefix app/ab --allow-unseparated-prefix --format ${format} -q`);
      expect(text).toContain("web1.example.org");
      expect(await proa("proa kv import --prefix new/ --space copy", text)).toContain("imported 0 keys");
      if (format === "json") expect(JSON.parse(text)).toEqual({ cdef01234: "web1.example.org" });
    }
  }));

test("an import recognizes the marks of leased keys in the stored sample of each format", () =>
  onNode(async ({ proa }) => {
    const samples = join(import.meta.dirname, "../released/leased_export");
    for (const file of ["keys.jsonl", "keys.json --flatten", "keys.yaml", "keys.env", "keys"]) {
      const said = await proa(`proa kv import ${samples}/${file}`);
      expect([file, said]).toEqual([file, expect.stringContaining("skipped 1 key")]);
      expect((await proa("proa ls")).toLowerCase()).toBe("port\n");
      await proa("proa del --prefix '' --allow-empty-prefix");
    }
  }));

test("a key that is named by its lease never fails an export", () =>
  onNode(async ({ client, proa, call }) => {
    const cases = [
      { other: "port", value: "web1.example.org", formats: ["env"] },
      { other: "port", value: "\xff", formats: ["json"] },
      { other: "leader", value: "10.0.0.1:80", formats: ["json", "yaml", "dir"] },
      { other: "leader/ID/zone", value: "10.0.0.1:80", formats: ["json", "yaml", "dir"] },
    ];
    for (const [at, { other, value, formats }] of cases.entries()) {
      const id = longId + BigInt(at);
      await putOnLease(call, `${at}/leader/${id.toString(16)}`, value, id);
      await client.put(`${at}/${other.replace("ID", id.toString(16))}`, "1");
      for (const format of formats) {
        const said = await proa(`proa kv export --prefix ${at}/ --format ${format} ${at}.${format} --json`);
        expect(JSON.parse(said)).toMatchObject({ exported: 1, locks: 1 });
      }
    }
  }));

lockTest("a repeated range delete is applied once, although the locks in the range change", async (scene) => {
  const { client, proa, call } = scene;
  for (const [at, isLockedFirst] of [true, false].entries()) {
    const lock = () => lockThroughService(call, `once${at}/b`, longId + BigInt(at + 1));
    const del = (prefix: string) => proa(`proa del --prefix ${prefix} --request-id 1-once${at}`);
    for (const name of ["a", "c"]) await client.put(`once${at}/${name}`, "");
    const key = isLockedFirst ? await lock() : null;
    const [first] = /ok rev=\d+ deleted=2\n$/.exec(await del(`once${at}/`));
    await (key === null ? lock() : call("lock/unlock", { key: btoa(key) }));
    await client.put(`once${at}/a`, "again");
    expect(await del(`once${at}/`)).toEndWith(first);
    expect(await client.get(`once${at}/a`)).not.toBe(null);
    expect(await del("worker/")).toMatch(/exit \d+$/);
  }
  expect(await client.get("jobs/plain")).not.toBe(null);
});

lockTest("a large range is deleted in one revision around a long queue, without being listed", async (scene) => {
  const { client, proa } = scene;
  const put = (key: string, lease?: number) => client.put(key, "", { lease });
  const keys = Array.from({ length: 10_100 }, (_, at) => `jobs/${at === 0 ? "z" : "a"}/${at}x`);
  // The entries of the locks follow the first page.
  while (keys.length > 0) await client.txn({ then: keys.splice(0, 100).map((key) => ({ put: key, value: "" })) });
  expect(await proa("proa del --prefix jobs/")).toContain("etcd election");
  await deleteCandidates(scene);
  const traced = await proa("proa del --prefix jobs/ --verbose");
  expect(traced).toMatch(/ok rev=\d+ deleted=10101/);
  const revision = Number(/ok rev=(\d+)/.exec(traced)?.[1]);
  for (const key of ["jobs/a/1x", "jobs/plain", "jobs/z/0x"]) {
    expect(await client.get(key, { revision: revision - 1 })).not.toBe(null);
    expect(await client.get(key, { revision })).toBe(null);
  }
  expect(traced.match(/GET \/v1\/kv.*limit=10000/g)?.length).toBe(1);

  const ids = Array.from({ length: 130 }, (_, at) => 2 ** 40 + at);
  await Promise.all(ids.map((id) => client.lease.grant({ ttlMs: 600_000, id })));
  await Promise.all([put("q/a"), put("q/z"), ...ids.map((id) => put(`q/m/${id.toString(16)}`, id))]);
  expect(await proa("proa del --prefix q/")).toContain("deleted=2");
  await Promise.all(ids.map((id) => put(`q/m/${id.toString(16)}x`)));
  expect(await proa("proa del --prefix q/")).toContain("select a smaller range");
  expect((await client.range({ prefix: "q/" })).items.length).toBe(260);
});

lockTest("an edit keeps an entry on its lease, as does the command in its hint", async ({ client, proa }) => {
  const key = "jobs/campaign/-1388";
  const { lease } = (await client.get(key)) ?? {};
  await proa(`EDITOR='echo you >' proa kv edit ${key}`);
  expect(await client.get(key)).toMatchObject({ text: "you", lease });
  const failed = await proa(`EDITOR='f() { echo us > $1; false; }; f' proa kv edit ${key}`);
  await proa(/proa kv put .*/.exec(failed)?.[0] ?? "");
  expect(await client.get(key)).toMatchObject({ text: "us", lease });
});

lockTest("a user without read permission can still import and delete", async (scene) => {
  await enableUsers(scene);
  for (const line of [
    "role add app",
    "role grant app write --prefix app/p --allow-unseparated-prefix",
    "user grant nobody app",
  ])
    expect(await scene.proa(`proa ${line} -q --user root:${passwords.root}`)).toBe("");
  const user = `PROA_USER=nobody PROA_PASSWORD=${passwords.nobody}`;
  expect(await scene.proa(`${user} proa get app/plain`)).toEndWith("exit 8");
  expect(await scene.proa(`${user} proa kv import --prefix app/`, "plain: 2\n")).toStartWith("imported 1 keys");
  expect(await scene.proa(`${user} proa del --prefix app/p --allow-unseparated-prefix`)).toMatch(
    /may not read it\nok .* deleted=1\n$/,
  );
});

test("a dry run counts the keys that the import skips", () =>
  onNode(async ({ proa }) => {
    const input = '{"key":"l/abc","value":"web1","lease":2748}\n{"key":"port","value":"80"}';
    const said = await proa("proa kv import --dry-run", input);
    expect(said).toContain("would import 1 keys");
    expect(said).toContain("would skip 1 keys of locks");
  }));

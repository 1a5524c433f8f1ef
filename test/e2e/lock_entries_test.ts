/** Export, import, revert and delete in the executable, against the entries of every kind of lock. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/mod.ts";
import { spawn } from "../helpers/child_process.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { withHosts } from "./host.ts";

const reason = missing(["etcdctl", "curl"]);

interface Scene {
  readonly client: Client;
  /** The URL of the etcd API. */
  readonly etcd: string;
  /** Runs a shell line. Returns stdout and stderr, followed by the exit status unless it is 0. */
  readonly sh: (line: string) => Promise<string>;
  /** Starts a program that runs until the test ends. Returns a function that gives its stderr so far. */
  readonly start: (line: string) => () => string;
  /** Calls the JSON gateway of the etcd API. */
  readonly call: (path: string, body: object) => Promise<string>;
  /** Every key except `jobs/plain` and `worker/1`, with its lease and revision. */
  readonly entries: () => Promise<readonly string[]>;
}

const ordinary = ["jobs/plain", "worker/1"];
const [etcdEntries, proaEntries] = [5, 4];
const allEntries = etcdEntries + proaEntries;
/** An ID as etcd chooses it, which proa stores under another ID. */
const longId = 0x694d_7a1b_2c3d_4e5fn;

/** Runs `body` on a node with two ordinary keys, and with locks of every kind. `worker/1` is on the lease 1. */
function lockTest(title: string, body: (scene: Scene) => Promise<void>): void {
  const run = withHosts(async (host, other) => {
    const etcd = `http://${other.service}`;
    await host.start(`proa node start --id 1 --data n1 --servers 1,${host.at} --etcd-port ${new URL(etcd).port}`);
    Object.assign(host.options.env, { PROA_ENDPOINTS: host.service, ETCDCTL_ENDPOINTS: etcd });
    using client = connect({ endpoints: [host.service], timeoutMs: 30_000 });
    using programs = new DisposableStack();
    const scene: Scene = {
      client,
      etcd,
      async sh(line) {
        const { status, stdout } = await host.run(`exec 2>&1; ${line}`);
        return status === 0 ? stdout : `${stdout}exit ${String(status)}`;
      },
      start(line) {
        const child = spawn("sh", ["-c", `exec ${line}`], host.options);
        programs.defer(() => void child.kill("SIGKILL"));
        let stderr = "";
        child.stderr.on("data", (text) => (stderr += String(text)));
        return () => stderr;
      },
      call: (path, json) => host.ok(`curl -sf ${etcd}/v3/${path} -d '${JSON.stringify(json)}'`),
      entries: async () =>
        (await Array.fromAsync(client.scan({})))
          .filter(({ keyText }) => !ordinary.includes(keyText))
          .map(({ keyText, lease, modRevision }) => `${keyText} ${lease} ${modRevision}`),
    };
    await client.put("worker/1", "", { ttlMs: 600_000 });
    await client.put("jobs/plain", "1");
    await takeLocks(scene);
    await body(scene);
  });
  test.skipIf(reason !== null)(title + leftOut(reason), run);
}

async function takeLocks({ client, start, call, entries }: Scene): Promise<void> {
  for (const line of ["etcdctl lock jobs/lock", "etcdctl lock jobs/lock", "etcdctl elect jobs/elect me"]) start(line);
  await lockThroughService(call, "jobs/service", longId);
  await call("lease/grant", { ID: "-5000", TTL: 600 });
  await call("election/campaign", { name: btoa("jobs/campaign"), lease: "-5000", value: btoa("me") });
  await client.lock("one");
  void client.lock("one").catch(() => undefined); // waits until the client is closed
  await client.lock("many", { holders: 2 });
  await client.election("chief").campaign("me");
  await until("every client is in its queue", async () => (await entries()).length === allEntries);
}

async function lockThroughService(call: Scene["call"], name: string, id: bigint): Promise<string> {
  await call("lease/grant", { ID: String(id), TTL: 600 });
  await call("lock/lock", { name: btoa(name), lease: String(id) });
  return `${name}/${id.toString(16)}`;
}

/** The records of an export of 0.3.0, which includes the entries. */
const oldExport = "proa ls --values --output jsonl";

lockTest("an export omits the keys of locks, and reports leases that its format cannot hold", async (scene) => {
  const { client, sh } = scene;
  await client.put("/proa/lock/period", "7");
  const revision = await client.revision();
  for (const path of ["a.jsonl", "a.json", "a.yaml", "a/"]) {
    const said = await sh(`proa kv export ${path}`);
    expect(said).toContain("exported 2 keys");
    expect(said).toContain(`omitted ${allEntries + 1} keys of locks`);
    expect(said.includes("1 keys have a lease")).toBe(path !== "a.jsonl");
  }
  expect(await sh("proa kv export --prefix jobs/ --format env -q")).toBe("plain=1\n");
  await client.deleteRange({});
  for (const prefix of ["/proa/lock/o", "jobs/lo", "jobs/service/694d"]) {
    const said = await sh(`proa kv export --prefix ${prefix} --rev ${revision} --json b.yaml`);
    expect(JSON.parse(said)).toMatchObject({ exported: 0, locks: prefix.includes("service") ? 1 : 2 });
  }
});

lockTest("an import neither changes a live entry nor recreates a released entry", async (scene) => {
  const { client, sh, entries, etcd } = scene;
  const live = await entries();
  await sh(`${oldExport} > old.jsonl; etcdctl get --prefix '' -w json > etcd.json; proa space create copy`);
  const { items } = await client.range({});
  const document = Object.fromEntries(items.map(({ keyText }) => [keyText, "changed"]));
  const inputs = ["old.jsonl", "etcd.json --from etcd", `--from etcd ${etcd}`];
  for (const input of inputs) {
    for (const options of ["", "--delete --prefix '' --yes"]) {
      expect(await sh(`proa kv import ${input} ${options}`)).toContain(`skipped ${allEntries} keys of locks`);
      expect(await sh(`proa kv import ${input} ${options} --space copy -q; proa ls --space copy`)).toBe(
        "jobs/plain\nworker/1\n",
      );
    }
    expect(await sh(`proa kv import ${input} --dry-run`)).toContain("0 added, 0 changed, 0 deleted");
  }
  expect(await sh("proa kv import old.jsonl --prefix new/ --space copy -q; proa ls new/ --space copy")).toBe(
    "new/jobs/plain\nnew/worker/1\n",
  );
  for (const options of ["", "--delete --prefix '' --yes"]) {
    const said = await sh(`echo '${JSON.stringify(document)}' | proa kv import --from json --json ${options}`);
    expect(JSON.parse(said)).toMatchObject({ locks: allEntries });
  }
  expect(await sh("echo 'one/9: x' | proa kv import --prefix /proa/lock/")).toContain("skipped 1 keys of locks");
  expect(await sh("echo 'a: 1' | proa kv import --prefix '' --delete --yes; proa del a")).toContain("deleted 2");
  expect(await entries()).toEqual(live);
});

lockTest("an import from a running etcd leaves the entries of the target, and copies none", async (scene) => {
  const { sh, start, call, entries, etcd, client } = scene;
  await sh("proa space create copy");
  const notes = start(`proa kv import --from etcd ${etcd} --follow --space copy`);
  await until("the import follows", () => notes().includes("following"));
  await lockThroughService(call, "later", longId + 1n);
  await client.put("leased", "1", { ttlMs: 600_000 });
  await until("the key is copied", async () => (await sh("proa get leased --space copy")) === "1");
  expect(await sh("proa ls --space copy")).toBe("jobs/plain\nleased\nworker/1\n");
  await until("the import warns", () => notes().includes("imported without its lease"));

  await client.delete("leased");
  const live = await entries();
  await withHosts(async (source, other) => {
    await source.start(
      `proa node start --id 1 --data n1 --servers 1,${source.at} --etcd-port ${other.service.split(":")[1]}`,
    );
    expect(await sh(`proa kv import --from etcd ${other.service} --delete`)).toContain("deleted 2 keys");
  })();
  expect(await entries()).toEqual(live);
});

lockTest("an import of the same value keeps the lease of a key, and another value reports the loss", async (scene) => {
  const { client, sh } = scene;
  for (const options of ["", "--delete"]) {
    await sh(`echo '1: ""' | proa kv import --prefix worker/ ${options}`);
    expect(await client.get("worker/1")).toMatchObject({ lease: 1 });
  }
  expect(await sh("echo '1: new' | proa kv import --prefix worker/")).toContain("1 keys had a lease");
  expect(await client.get("worker/1")).toMatchObject({ lease: 0, text: "new" });
});

lockTest("an import warns of a key that may be an entry from a format without leases", async ({ sh }) => {
  const said = await sh(`echo 'old/${longId.toString(16)}: ""' | proa kv import`);
  expect(said).toContain(`old/${longId.toString(16)} looks like the entry of an etcd lock`);
  for (const key of [`jobs/service/${longId.toString(16)}`, "events/1700000000000"])
    expect(await sh(`echo '${key}: ""' | proa kv import`)).not.toContain("warning");
});

lockTest("a revert neither deletes a live entry nor restores a released entry", async (scene) => {
  const { client, sh, call, entries } = scene;
  const live = await entries();
  const key = await lockThroughService(call, "jobs/released", longId + 1n);
  const revision = await client.revision();
  await call("lock/unlock", { key: btoa(key) }); // the lease lives on
  expect(await sh(`proa kv revert --prefix '' --rev ${revision} --dry-run`)).toBe("0 added, 0 changed, 0 deleted\n");
  expect(await sh(`proa kv revert --prefix '' --rev ${revision}`)).toContain(`${key}: it belongs to a lock`);
  const said = await sh("proa kv revert --prefix '' --rev 1");
  expect([said.match(/belongs to a lock/g)?.length, /deleted \d+/.exec(said)?.[0]]).toEqual([allEntries, "deleted 2"]);
  expect(await entries()).toEqual(live);
});

lockTest("a range delete keeps the entries of etcd, and names the locks of proa that it ends", async (scene) => {
  const { client, sh, entries } = scene;
  const kept = (await entries()).filter((entry) => entry.startsWith("jobs/"));
  expect(await sh("proa del --prefix jobs/ --dry-run -q 2>/dev/null")).toBe("would delete 1 keys\njobs/plain\n");
  const ended = await sh("proa del --prefix /proa/lock/m");
  expect(ended).toContain("ended the lock many");
  await client.deleteRange({ prefix: "/proa/lock/" });
  const said = await sh("proa del --prefix '' --json");
  const lines = said.trim().split("\n");
  expect(JSON.parse(lines.at(-1) ?? "")).toEqual({ revision: expect.any(Number), deleted: expect.any(Number) });
  expect(lines.filter((line) => line.includes("proa lease revoke")).length).toBe(etcdEntries);
  expect((await entries()).filter((entry) => entry.startsWith("jobs/"))).toEqual(kept);
  expect(await sh("proa ls worker/; proa ls jobs/p")).toBe("");

  const onlyLock = await sh("proa del --prefix jobs/service/");
  expect(onlyLock).toEndWith("exit 5");
  await sh(/proa lease revoke \d+/.exec(onlyLock)?.[0] ?? "");
  expect(await sh("proa del jobs/campaign/-1388 -q; proa ls jobs/service/; proa ls jobs/campaign/")).toBe("");
});

lockTest(
  "an export, a range delete and its undo cover services that are registered under a lease ID",
  async (scene) => {
    const { sh, call, entries } = scene;
    const locks = await entries();
    const services = [
      [longId + 1n, "10.0.0.1:80"],
      [longId + 2n, '{"Op":0,"Addr":"web"}'],
      [longId + 3n, "web-1.example.com"],
      [0xab_cdefn, "web"], // with the leading zeros that etcdctl prints
    ];
    for (const [id, value] of services) {
      await call("lease/grant", { ID: String(id), TTL: 600 });
      const key = `jobs/web/${id.toString(16).padStart(16, "0")}`;
      await call("kv/put", { key: btoa(key), value: btoa(value), lease: String(id) });
    }
    expect(await sh("proa kv export --prefix jobs/ a.json")).toContain("exported 5 keys");
    expect(await sh("proa del --prefix jobs/ --dry-run")).toStartWith("would delete 5 keys");
    const said = await sh("proa del --prefix jobs/");
    expect(said).toContain("deleted 3 keys of registered services");
    expect(await entries()).toEqual(locks);
    const revision = Number(/ok rev=(\d+)/.exec(said)[1]);
    expect(await sh(`proa kv revert --prefix jobs/ --rev ${revision - 1}`)).toStartWith("restored 5 keys");
  },
);

lockTest("a repeated range delete is applied once, although the locks in the range change", async (scene) => {
  const { client, sh, call } = scene;
  for (const [at, isLockedFirst] of [true, false].entries()) {
    const lock = () => lockThroughService(call, `once${at}/b`, longId + BigInt(at + 1));
    const del = (prefix: string) => sh(`proa del --prefix ${prefix} --request-id 1-once${at} 2>errors`);
    for (const name of ["a", "c"]) await client.put(`once${at}/${name}`, "");
    const key = isLockedFirst ? await lock() : null;
    const first = await del(`once${at}/`);
    expect(first).toContain("deleted=2");
    await (key === null ? lock() : call("lock/unlock", { key: btoa(key) }));
    await client.put(`once${at}/a`, "again");
    expect(await del(`once${at}/`)).toBe(first);
    expect(await client.get(`once${at}/a`)).not.toBe(null);
    expect(await del("jobs/")).toStartWith("exit");
  }
  expect(await client.get("jobs/plain")).not.toBe(null);
});

lockTest("a large range is deleted in one revision around a long queue, without being listed", async (scene) => {
  const { client, sh } = scene;
  const put = (key: string, lease?: number) => client.put(key, "", { lease });
  await Promise.all(Array.from({ length: 45_000 }, (_, at) => put(`jobs/${at % 2 ? "a" : "z"}/${at}x`)));
  const traced = await sh("proa del --prefix jobs/ --verbose");
  expect(traced).toMatch(/ok rev=\d+ deleted=45001/);
  const revision = Number(/ok rev=(\d+)/.exec(traced)?.[1]);
  for (const key of ["jobs/a/1x", "jobs/plain", "jobs/z/0x"]) {
    expect(await client.get(key, { revision: revision - 1 })).not.toBe(null);
    expect(await client.get(key, { revision })).toBe(null);
  }
  expect(traced.match(/GET \/v1\/kv.*limit=10000/g)?.length).toBe(1);

  const ids = Array.from({ length: 130 }, (_, at) => 2 ** 40 + at);
  await Promise.all(ids.map((id) => client.lease.grant({ ttlMs: 600_000, id })));
  await Promise.all([put("q/a"), put("q/z"), ...ids.map((id) => put(`q/m/${id.toString(16)}`, id))]);
  expect(await sh("proa del --prefix q/ 2>/dev/null")).toContain("deleted=2");
  await Promise.all(ids.map((id) => put(`q/m/${id.toString(16)}x`)));
  expect(await sh("proa del --prefix q/")).toContain("select a smaller range");
  expect((await client.range({ prefix: "q/" })).items.length).toBe(260);
});

lockTest("an edit keeps an entry on its lease, as does the command in its hint", async ({ client, sh }) => {
  const key = "jobs/campaign/-1388";
  const { lease } = (await client.get(key)) ?? {};
  await sh(`EDITOR='echo you >' proa kv edit ${key}`);
  expect(await client.get(key)).toMatchObject({ text: "you", lease });
  const failed = await sh(`TMPDIR=$PWD EDITOR='f() { echo us > $1; false; }; f' proa kv edit ${key}`);
  await sh(/proa kv put .*/.exec(failed)?.[0] ?? "");
  expect(await client.get(key)).toMatchObject({ text: "us", lease });
});

lockTest("a user without read permission can still import and delete", async ({ sh }) => {
  const setup = [
    "echo secret-of-root | proa user add root",
    "echo secret-of-app | proa user add app",
    "proa role add app",
    "proa role grant app write --prefix jobs/p",
    "proa user grant app app",
    "proa auth enable",
  ];
  expect(await sh(setup.join(" && "))).not.toContain("exit");
  const asApp = "export PROA_USER=app PROA_PASSWORD=secret-of-app";
  expect(await sh(`${asApp}; echo 'plain: 2' | proa kv import --prefix jobs/`)).toStartWith("imported 1 keys");
  expect(await sh(`${asApp}; proa del --prefix jobs/p`)).toMatch(/may not read it\nok .* deleted=1\n$/);
});

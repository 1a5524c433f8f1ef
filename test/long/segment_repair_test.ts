/** Real processes whose segments are corrupt, truncated or deleted: the repair from peers, and the only voter. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Json } from "../../src/api/types.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { nightlyTest, nightlyTestUnless, variants } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";

const snapshotEntries = 100;
const flags = ["--snapshot-entries", `${snapshotEntries}`];
/** Large enough for its log payload to go to a segment. */
const valueOf = (key: string): string => `<${key}>`.padEnd(40_000, key);

const faults = {
  flipped(path: string, offset: number): void {
    const bytes = readFileSync(path);
    writeFileSync(path, bytes.fill("!", offset, offset + 1), { flag: "r+" });
  },
  truncated: (path: string, offset: number): void => truncateSync(path, offset),
  deleted: (path: string): void => rmSync(path),
};

/** One space of a cluster. */
class Space {
  private readonly prefix: string;

  constructor(
    readonly cluster: ProcessCluster,
    readonly name = "default",
  ) {
    this.prefix = name === "default" ? "/v1" : `/v1/spaces/${name}`;
  }

  fetch(id: number, path: string, init: RequestInit = {}): Promise<Response> {
    const defaultPath = { status: "/api/status", readyz: "/readyz" }[path];
    return this.cluster.fetch(id, (this.name === "default" && defaultPath) || `${this.prefix}/${path}`, init);
  }

  async get(id: number, path: string): Promise<string> {
    return (await this.fetch(id, path)).text();
  }

  async put(id: number, key: string, body = valueOf(key)): Promise<void> {
    expect((await this.fetch(id, `kv/${key}`, { method: "PUT", body })).status).toBeLessThan(300);
  }

  async status(id: number): Promise<Json<"status">> {
    return (await this.fetch(id, "status")).json();
  }

  /** Writes until every node has dropped the present log. */
  async compactLog(): Promise<void> {
    const { last_index: last } = await this.status(1);
    for (const id of this.cluster.ids)
      while ((await this.status(id)).first_index <= last + 1) await this.put(1, "filler", "x");
  }

  /** Starts a node, which then has none of the values of its checkpoint in memory. */
  async start(id: number, startFlags?: readonly string[]): Promise<void> {
    this.cluster.start(id, undefined, startFlags);
    await until(`node ${id} is ready`, () => this.fetch(id, "readyz").then(({ ok }) => ok, notYet));
  }

  async restart(id: number, startFlags?: readonly string[]): Promise<void> {
    await this.cluster.kill(id, "SIGTERM");
    await this.start(id, startFlags);
  }

  async makeLeader(to: number): Promise<void> {
    await until(`node ${to} leads`, async () => {
      await this.fetch(to, "leader/transfer", { method: "POST", body: JSON.stringify({ to }) });
      const statuses = await Promise.all(this.cluster.ids.map((id) => this.status(id)));
      return statuses.every(({ leader }) => leader === to);
    });
  }

  /** Corrupts the value of `key` on a node, and returns the path of its segment. */
  corrupt(id: number, key: string, fault: keyof typeof faults = "flipped"): string {
    const directory = join(this.cluster.data(id), "segments");
    const paths = readdirSync(directory).map((name) => join(directory, name));
    const path = paths.find((candidate) => readFileSync(candidate).includes(`<${key}>`)) ?? "";
    faults[fault](path, readFileSync(path).indexOf(`<${key}>`) + 100);
    return path;
  }

  /** Waits until the node has installed a snapshot, serves its own copy of `keys`, and has dropped the segment. */
  async expectRepaired(id: number, path: string, keys: readonly string[]): Promise<void> {
    const { cluster } = this;
    const hasMarker = (): boolean => readdirSync(join(path, "..")).some((name) => name.endsWith(".corrupt"));
    await until("the replica is repaired", () => cluster.log(id).includes("replica repaired") && !hasMarker());
    await until("the segment is deleted", () => !existsSync(path));
    expect(cluster.log(id)).toContain(basename(path));
    await this.restart(id);
    const logged = cluster.log(id).length;
    for (const key of keys) expect((await this.get(id, `kv/${key}`)) === valueOf(key), key).toBe(true);
    expect(cluster.log(id).slice(logged)).not.toContain("replica corrupt");
    await until(
      "the cluster is healthy",
      async () => (await cluster.proa(["cluster", "status", "--check"])).status === 0,
    );
  }

  /** Waits until the node has repaired the segment in place, and serves its own copy of `keys`. */
  async expectRepairedInPlace(id: number, path: string, keys: readonly string[]): Promise<void> {
    const { cluster } = this;
    await until("the segment is repaired", () => /(value|entry) repaired/.test(cluster.log(id)));
    expect(cluster.log(id)).toContain(basename(path));
    await this.restart(id);
    const logged = cluster.log(id).length;
    for (const key of keys) expect((await this.get(id, `kv/${key}`)) === valueOf(key), key).toBe(true);
    expect(cluster.log(id).slice(logged)).not.toContain("repaired");
    expect(cluster.log(id)).not.toContain("replica repaired");
  }

  /** Writes through node `id` while `body` runs, and returns the keys of the acknowledged writes. */
  async underWrites(id: number, body: () => Promise<unknown>): Promise<readonly string[]> {
    const keys: string[] = [];
    const state = { isDone: false };
    const writing = (async () => {
      for (let count = 0; !state.isDone; count++) {
        const key = `w${count}`;
        if ((await this.fetch(id, `kv/${key}`, { method: "PUT", body: valueOf(key) })).ok) keys.push(key);
      }
    })();
    await body().finally(() => (state.isDone = true));
    await writing;
    return keys;
  }
}

const notYet = (): false => false;

function withSpace(name: string, body: (space: Space) => Promise<void>, count = 3, startFlags = flags): Promise<void> {
  const prepared = async (cluster: ProcessCluster): Promise<void> => {
    await until("segments are enabled", async () => ((await cluster.statusOf(1)).level?.agreed ?? 0) >= 7);
    if (name !== "default") await cluster.ok("space", "create", name);
    const space = new Space(cluster, name);
    for (const key of ["a", "b", "c"]) await space.put(1, key);
    await body(space);
  };
  return withCluster(prepared, count, startFlags);
}

async function alarmsOf(cluster: ProcessCluster, id: number): Promise<string> {
  const { health } = await cluster.statusOf(id);
  return health?.alarms.map(({ kind, node, cause }) => `${kind} ${node} ${cause}`).join() ?? "";
}

const samples = variants([["truncated", "app"]], {
  nightly: [
    ["truncated", "default"],
    ["deleted", "default"],
    ["deleted", "app"],
  ],
});

for (const [fault, name] of samples) {
  for (const role of variants(["leader"], { nightly: ["follower"] })) {
    test(`a ${role} in ${name} serves a read of a ${fault} value from a peer, and is repaired under writes`, () =>
      withSpace(name, async (space) => {
        await space.compactLog();
        await space.restart(2);
        await space.makeLeader(role === "leader" ? 2 : 1);
        const path = space.corrupt(2, "b", fault);
        const keys = await space.underWrites(3, async () => {
          expect(await space.get(2, "kv/b")).toBe(valueOf("b"));
          await until("the replica is repaired", () => space.cluster.log(2).includes("replica repaired"));
        });
        expect(await space.get(2, "events?kinds=corruption-found&follow=false")).toContain(basename(path));
        await space.expectRepaired(2, path, ["a", "b", "c", ...keys]);
      }));
  }

  test(`a node in ${name} that starts with a ${fault} log payload is repaired`, () =>
    withSpace(name, async (space) => {
      await space.get(2, "kv/c");
      await space.cluster.kill(2, "SIGTERM");
      const path = space.corrupt(2, "b", fault);
      const keys = await space.underWrites(3, () => space.start(2));
      await space.expectRepaired(2, path, ["a", "b", "c", ...keys]);
    }));
}

test("a leader that cannot send a corrupt entry to a follower fetches it from the other follower", () =>
  withSpace(
    "default",
    async (space) => {
      await space.makeLeader(1);
      await space.cluster.kill(3);
      const keys = Array.from({ length: 40 }, (_, position) => `k${position}`); // more than the log keeps in memory
      for (const key of keys) await space.put(1, key);
      const path = space.corrupt(1, "k1");
      await space.start(3);
      expect(await space.get(3, "kv/k1")).toBe(valueOf("k1"));
      await space.expectRepairedInPlace(1, path, keys);
    },
    3,
    [],
  ));

nightlyTest("a leader that meets a truncated value in a snapshot hands over, and both catch up", () =>
  withSpace("default", async (space) => {
    await space.compactLog();
    await space.restart(1);
    await space.makeLeader(1);
    await space.cluster.kill(3, "SIGTERM");
    const paths = [space.corrupt(1, "b", "truncated"), space.corrupt(3, "a", "deleted")];
    space.cluster.start(3); // notices the missing file without a read
    await until("node 1 is repaired", () => space.cluster.log(1).includes("replica repaired"));
    await space.expectRepaired(3, paths[1] ?? "", ["a", "b", "c"]);
    await space.expectRepaired(1, paths[0] ?? "", ["a", "b", "c"]);
  }),
);

test("a watch and a transaction that meet a corrupt value complete", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    await space.compactLog();
    await space.restart(2);
    await space.makeLeader(2);
    space.corrupt(2, "b");
    const watch = await cluster.proa(["kv", "watch", "b", "--from", "1", "--count", "1"], {
      endpoints: cluster.endpoint(2),
    });
    expect([watch.status, watch.stdout.includes("<b>")]).toEqual([0, true]);
    await space.restart(3);
    await space.makeLeader(3);
    const path = space.corrupt(3, "c");
    const body = JSON.stringify({
      compare: [{ key: "c", value: valueOf("c") }],
      then: [{ op: "put", key: "d", value: valueOf("d") }],
    });
    await space.fetch(3, "txn", { method: "POST", body });
    await space.expectRepairedInPlace(3, path, ["c", "d"]);
  }));

test("the alarm lasts until the node with the only intact copy returns, and the other nodes keep serving", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    await space.compactLog();
    for (const id of [1, 2]) await space.restart(id);
    await space.makeLeader(1);
    await cluster.kill(3);
    const paths = [space.corrupt(1, "a"), space.corrupt(2, "a")];
    expect(await space.get(2, "kv/a")).toContain("DATA_CORRUPT");
    const both = "CORRUPT 1 segment_corrupt,CORRUPT 2 segment_corrupt";
    await until("both nodes raise the alarm", async () => (await alarmsOf(cluster, 1)) === both);
    await space.put(2, "d");
    expect(await space.get(2, "kv/b")).toBe(valueOf("b"));
    expect(await (await cluster.fetch(2, "/metrics")).text()).toContain('proa_alarm{kind="CORRUPT"} 1');
    for (const args of [["cluster", "status"], ["doctor"]])
      expect((await cluster.proa(args)).stdout).toContain("node 2 has corrupt data in space default");
    await space.start(3);
    await until("the alarms clear", async () => (await alarmsOf(cluster, 1)) === "");
    expect(await space.get(1, "kv/a")).toBe(valueOf("a"));
    await space.expectRepairedInPlace(2, paths[1], ["a", "b", "c", "d"]);
  }));

const noEtcdctl = missing(["etcdctl"]);

nightlyTestUnless(noEtcdctl !== null)(`etcd ranges that meet a corrupt value are served${leftOut(noEtcdctl)}`, () =>
  withSpace("default", async (space) => {
    const keys = Array.from({ length: 40 }, (_, position) => `k${10 + position}`);
    for (const key of keys) await space.put(1, key);
    await space.compactLog();
    const port = await freePort();
    // The first value of a response is read before the response begins, and the last one after.
    for (const [id, key, args] of [
      [1, "k10", ["k10"]],
      [2, "k10", ["k", "--prefix"]],
      [3, "k49", ["k", "--prefix"]],
    ] as const) {
      await space.restart(id, [...flags, "--etcd-port", `${port}`]);
      const path = space.corrupt(id, key);
      const { stdout, status } = await run("etcdctl", [`--endpoints=127.0.0.1:${port}`, "get", ...args]);
      expect([id, status, stdout.includes(valueOf(key))]).toEqual([id, 0, true]);
      await space.expectRepairedInPlace(id, path, [key]);
    }
  }),
);

test("the only voter fails reads of a corrupt value, serves everything else, and recovers when the key is overwritten", () =>
  withSpace(
    "default",
    async (space) => {
      const { cluster } = space;
      await space.compactLog();
      await space.restart(1);
      const name = basename(space.corrupt(1, "b"));
      for (const args of [
        ["get", "b"],
        ["kv", "watch", "b", "--from", "1"],
      ]) {
        const { status, stderr } = await cluster.proa(args);
        expect([args, status, stderr]).toEqual([args, 9, expect.stringContaining(name)]);
      }
      expect(await space.get(1, "kv/b")).toContain("DATA_CORRUPT");
      expect((await cluster.proa(["backup", "save", join(cluster.directory, "backup")])).status).not.toBe(0);
      await until("the alarm is raised", async () => (await alarmsOf(cluster, 1)) === "CORRUPT 1 segment_corrupt");
      expect(await space.get(1, "kv/a")).toBe(valueOf("a"));
      await space.put(1, "b", "new");
      expect(await space.get(1, "kv/b")).toBe("new");
      await cluster.ok("cluster", "compact");
      await until("the alarm clears", async () => (await alarmsOf(cluster, 1)) === "");
      await cluster.proa(["backup", "save", join(cluster.directory, "backup")]);
      expect(existsSync(join(cluster.directory, "backup"))).toBe(true);
      expect(cluster.log(1)).not.toContain("internal error");
    },
    1,
  ));

test("the only voter exits if it cannot apply a corrupt entry", () =>
  withSpace(
    "default",
    async (space) => {
      const { cluster } = space;
      await cluster.kill(1, "SIGTERM");
      const name = basename(space.corrupt(1, "b"));
      cluster.start(1);
      expect(await cluster.exitOf(1)).toBe(9);
      expect(cluster.log(1)).toMatch(new RegExp(`cannot apply entry .*${name}.*proa backup save`, "s"));
    },
    1,
  ));

test("the only voter starts again although a corrupt value was also the payload of a log entry", () =>
  withSpace(
    "default",
    async (space) => {
      const { cluster } = space;
      for (const key of ["d", "e"]) await space.put(1, key);
      for (let at = 0; at < 60; at++) await space.put(1, "filler", "x".repeat(1_000_000)); // more than the cache holds
      space.corrupt(1, "b");
      expect(await space.get(1, "kv/b")).toContain("DATA_CORRUPT");
      await until("a snapshot replaces the log", () => cluster.log(1).includes("snapshot taken"));
      await space.restart(1);
      expect(await space.get(1, "kv/b")).toContain("DATA_CORRUPT");
      await space.put(1, "b", "new");
      await cluster.ok("cluster", "compact");
      // The compaction also drops the history of the filler, so the snapshot after it is below 10 MB.
      await until("a snapshot no longer names the value", () =>
        /snapshot taken .* bytes=\d{1,7} /.test(cluster.log(1)),
      );
      await space.put(1, "f"); // stored after the record of that snapshot
      expect(await space.get(1, "kv/e")).toBe(valueOf("e"));
      await cluster.kill(1, "SIGTERM");
      expect(await cluster.proa(["log", "verify", cluster.data(1)])).toMatchObject({ status: 0 });
    },
    1,
    ["--memory-limit", "150MiB"],
  ));

test("the command get succeeds on the follower that finds the corruption", () =>
  withSpace("default", async (space) => {
    await space.compactLog();
    await space.restart(2);
    await space.makeLeader(1);
    space.corrupt(2, "b");
    const result = await space.cluster.proa(["get", "b", "-e", space.cluster.endpoint(2)]);
    expect([result.status, result.stderr, result.stdout.trim() === valueOf("b")]).toEqual([0, "", true]);
  }));

test("a scrub replaces lost folders, and raises the alarm for a database that it cannot repair", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    await space.makeLeader(1);
    await cluster.ok("cluster", "compact", "--erase");
    await cluster.ok("doctor", "--scrub", "--json").catch(() => undefined); // opens the segments
    for (const name of ["segments", "snapshots"]) rmSync(join(cluster.data(2), name), { recursive: true });
    writeFileSync(
      join(cluster.data(3), "raft.db"),
      readFileSync(join(cluster.data(3), "raft.db")).fill(0, 4096, 8192),
      { flag: "r+" },
    );
    const { stderr } = await cluster.proa(["doctor", "--scrub"]);
    expect(stderr).toMatch(/node 2 checked .* [12] repaired, 0 not repaired/);
    expect(stderr).toMatch(/node 3 checked .* 0 repaired, 1 not repaired/);
    await until("node 3 raises the alarm", async () => (await alarmsOf(cluster, 1)) === "CORRUPT 3 segment_corrupt");
    const { stdout } = await cluster.proa(["doctor"]);
    expect(stdout).toMatch(/corrupt raft.db, and cannot start again; it may exit.*proa node repair --data/);
    expect(await (await cluster.fetch(2, "/metrics")).text()).toMatch(/^proa_repairs_total [12]$/m);
    await space.restart(2);
    expect(await space.get(2, "kv/b?consistency=stale")).toBe(valueOf("b"));
  }));

test("nodes that all start with the same corrupt entry name its keys", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    await cluster.caughtUp();
    for (const id of cluster.ids) await cluster.kill(id, "SIGTERM");
    for (const id of cluster.ids) space.corrupt(id, "b");
    for (const id of cluster.ids) cluster.start(id);
    await until("a node names the key", () =>
      cluster.ids.some((id) => /entry cannot be fetched .*keys=b /.test(cluster.log(id))),
    );
  }));

test("a node with a corrupt page of its log does not count as verified", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    for (let at = 0; at < 60; at++) await space.put(1, `k${at}`, `<row ${at}>`.padEnd(400));
    await space.restart(3);
    await space.makeLeader(1);
    const path = join(cluster.data(3), "raft.db");
    const bytes = readFileSync(path);
    const pageBytes = bytes.readUInt16BE(16);
    const start = bytes.indexOf("<row 30>") - (bytes.indexOf("<row 30>") % pageBytes);
    writeFileSync(path, bytes.fill(0, start, start + pageBytes), { flag: "r+" });
    const { stderr } = await cluster.proa(["cluster", "remove", "2", "--dry-run", "--timeout", "30s"]);
    expect(stderr).toContain("node 3 was not verified (corrupt data is not repaired)");
  }));

test("a node with an empty log in a corrupt table does not count as verified", () =>
  withSpace("default", async (space) => {
    const { cluster } = space;
    await space.makeLeader(1);
    await cluster.ok("cluster", "compact", "--erase");
    const path = join(cluster.data(3), "raft.db");
    const bytes = readFileSync(path);
    const rootOfEntries = 4 * bytes.readUInt16BE(16);
    writeFileSync(path, bytes.fill(0xa5, rootOfEntries, rootOfEntries + 1), { flag: "r+" });
    const { stderr } = await cluster.proa(["cluster", "remove", "2", "--dry-run", "--timeout", "30s"]);
    expect(stderr).toContain("node 3 was not verified (corrupt data is not repaired)");
  }));

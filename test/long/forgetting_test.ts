/** Nodes that have lost acknowledged writes, on real files (rules P17 to P19). */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { AcceptedLoss } from "../../src/recovery/accept_loss.ts";
import { readStartRecord } from "../../src/server/start_record.ts";
import { supportedLevel } from "../../src/wire/mod.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { runSql } from "../storage/sqlite_world.ts";

const flags = ["--election-timeout", "500ms", "--heartbeat", "100ms"];
const acknowledged = "acknowledged value";

/** Each takes the path of a write-ahead log, and the position of the acknowledged value in it. */
const damages = {
  lost: (path: string) => rmSync(path),
  truncated: (path: string, at: number) => truncateSync(path, at),
  corrupt(path: string, at: number) {
    const bytes = readFileSync(path);
    bytes[at] ^= 1;
    writeFileSync(path, bytes);
  },
};

/** Stops a node, and leaves its log as a kill would have, with a damaged last write. */
async function loseEnd(cluster: EmbeddedCluster, id: number, damage: keyof typeof damages): Promise<void> {
  const wal = join(cluster.data(id), "raft.db-wal");
  const files = [wal, join(cluster.data(id), "raft.db")];
  await cluster.host.ok(`mkdir kept && cp ${files.join(" ")} kept`);
  await cluster.kill(id);
  await cluster.host.ok(`mv kept/* n${id} && rmdir kept`);
  damages[damage](wal, readFileSync(wal).indexOf(acknowledged));
}

/** Nodes 1 and 2 are the only quorum of a write. Node 1 stops, and node 2 loses that write and runs beside node 3. */
async function forgetBesideStaleNode(cluster: EmbeddedCluster, space: string, damage: keyof typeof damages) {
  await cluster.exits(0, "space create team");
  await cluster.client(space).put("k", "old");
  await cluster.restart(2);
  await cluster.caughtUp();
  await cluster.kill(3);
  await cluster.client(space, [1, 2]).put("k", acknowledged);
  await cluster.kill(1, "SIGKILL");
  await loseEnd(cluster, 2, damage);
  for (const id of [2, 3]) cluster.start(id);
}

function waitsFor(cluster: EmbeddedCluster, id: number, phrase: string): Promise<true> {
  return until(`node ${id} ${phrase}`, async () => {
    const alarms = (await cluster.status(id))?.health.alarms ?? [];
    return alarms.some(({ node, message }) => node === id && message.endsWith(phrase));
  });
}

const valueIn = async (cluster: EmbeddedCluster, space: string) => (await cluster.client(space).get("k"))?.text;

async function accept(cluster: EmbeddedCluster, id: number): Promise<AcceptedLoss> {
  const { status, stdout, stderr } = await cluster.proa(`node repair --accept-loss --data n${id} --yes --json`);
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout);
}

test("a voter that has lost a write waits for the other holder, also after a restart", () =>
  withEmbedded({ flags }, async (cluster) => {
    await forgetBesideStaleNode(cluster, "team", "truncated");
    await waitsFor(cluster, 2, "waits for node 1");
    await cluster.kill(2);
    expect(await cluster.exits(0, "log verify n2")).toContain("does not vote until a leader has refilled it");
    await cluster.restart(2);
    await waitsFor(cluster, 2, "waits for node 1");
    await cluster.exits(3, "get --space team k --timeout 2s");
    for (const path of ["/v1/spaces/team/kv/k?consistency=stale", "/readyz"])
      expect(await (await cluster.fetch(2, path)).text()).toContain("waits for node 1");
    expect((await cluster.statusOf(2)).refill).toMatchObject({ awaited: [1], is_only_voter: false });
    expect(await cluster.exits(7, "doctor")).toMatch(/--accept-loss --data.*\n.*node 2 cannot vote yet/);
    cluster.start(1);
    for (const id of cluster.ids) await cluster.alarmsAre(id, []);
    expect(await (await cluster.fetch(2, "/v1/spaces/team/kv/k")).text()).toBe(acknowledged);
  }));

test("--accept-loss ends the wait for a voter that is gone, and names the writes", () =>
  withEmbedded({ flags }, async (cluster) => {
    await forgetBesideStaleNode(cluster, "default", "lost");
    await waitsFor(cluster, 2, "waits for node 1");
    await cluster.kill(2);
    expect(await cluster.exits(3, "node repair --data n2")).toContain("node 1 must respond");
    const loss = /space default loses the writes after log entry \d+, .* at least the entries up to \d+/;
    expect(await cluster.exits(2, "node repair --accept-loss --data n2")).toMatch(loss);
    expect(await cluster.exits(0, "node repair --accept-loss --data n2 --yes")).toMatch(loss);
    expect(await cluster.exits(0, "node repair --accept-loss --data n2")).toContain("nothing was changed");
    cluster.start(2);
    expect(await valueIn(cluster, "default")).toBe("old");
    await cluster.client("team").put("k", "later");
    await cluster.alarmsAre(2, []);
  }));

test("the second voter refills a node whose log is truncated, while every space without one waits", () =>
  withEmbedded({ nodes: 2, flags }, async (cluster) => {
    for (const space of ["idle", "solo"]) await cluster.exits(0, `space create ${space} --voters 2`);
    await cluster.client("idle").put("k", "intact");
    await cluster.client("solo").put("k", "old");
    await cluster.restart(2);
    for (const space of ["idle", "solo"]) await valueIn(cluster, space);
    await cluster.client().put("k", acknowledged);
    await cluster.client("solo").put("k", "lost");
    await loseEnd(cluster, 2, "truncated");
    expect(await cluster.exits(7, "log verify n2")).toContain("the newest writes are missing");
    cluster.start(2);
    await waitsFor(cluster, 2, "in spaces idle and solo, and has no other voter that could refill it");
    expect(await valueIn(cluster, "default")).toBe(acknowledged);
    await cluster.exits(3, "get --space idle k --timeout 1s");
    await cluster.kill(2);
    expect(await cluster.exits(7, "log verify n2")).toMatch(/spaces idle and solo may lack[^]*--accept-loss --data/);
    const { waiting, truncated } = JSON.parse((await cluster.proa("node repair --data n2 --json")).stdout);
    expect([waiting, truncated]).toEqual([["idle", "solo"], ["solo"]]);
    expect(await cluster.exits(0, "node repair --accept-loss --data n2 --yes")).toContain("space solo");
    cluster.start(2);
    expect([await valueIn(cluster, "solo"), await valueIn(cluster, "idle")]).toEqual(["old", "intact"]);
    await cluster.alarmsAre(1, []);
  }));

test("a repair before the start does not excuse a loss in another space", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.exits(0, "space create solo --voters 2");
    await cluster.client("solo").put("k", "intact");
    await cluster.restart(2);
    await valueIn(cluster, "solo");
    await cluster.client().put("k", acknowledged);
    await cluster.caughtUp();
    await loseEnd(cluster, 2, "truncated");
    expect(JSON.parse((await cluster.proa("node repair --data n2 --json")).stdout).waiting).toEqual(["solo"]);
  }));

test("a single node does not start with a corrupt last write, until that loss is accepted", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    for (const value of ["old", acknowledged]) await cluster.client().put("k", value);
    await loseEnd(cluster, 1, "corrupt");
    const refusal = await rejection(cluster.embed(1));
    expect([refusal.code, refusal.hint]).toEqual([
      "DATA_CORRUPT",
      expect.stringMatching(/copied an old data directory.*--accept-loss/),
    ]);
    await cluster.exits(0, "node repair --accept-loss --data n1 --yes");
    cluster.start(1);
    expect(await valueIn(cluster, "default")).toBe("old");
  }));

test("one accepted loss also covers a space that was lost as a whole, and leaves the others to their leaders", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.restart(2);
    await cluster.caughtUp();
    await cluster.exits(0, "space create solo --voters 2");
    const { revision } = await cluster.client("solo").put("k", acknowledged);
    await loseEnd(cluster, 2, "lost");
    expect(await accept(cluster, 2)).toMatchObject({
      accepted: [{ space: "solo", last_index: 0, kept_from: 2 }],
      refilled: ["default"],
    });
    cluster.start(2);
    expect((await cluster.client("solo").put("k", "later")).revision).toBeGreaterThan(revision);
    await cluster.alarmsAre(2, []);
  }));

test("an accepted loss of the removal of a space leaves that space empty, and another missing snapshot is refused", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    for (const space of ["gone", "kept"]) {
      await cluster.exits(0, `space create ${space}`);
      for (const value of ["first", "old"]) await cluster.client(space).put("k", value);
      await cluster.exits(0, `cluster compact --erase --space ${space} --yes`); // writes a snapshot
    }
    await cluster.restart(1);
    await cluster.exits(0, "space rm gone --yes");
    await until("the snapshot is deleted", () => readdirSync(join(cluster.data(1), "snapshots")).length === 1);
    await loseEnd(cluster, 1, "lost");
    expect((await rejection(cluster.embed(1))).hint).toContain("--accept-loss");
    await cluster.host.ok("mv n1/snapshots/* .");
    expect(await cluster.exits(9, "node repair --accept-loss --data n1 --yes")).toMatch(/missing\n.*backup save/);
    await cluster.host.ok("mv *.snapshot n1/snapshots");
    expect((await accept(cluster, 1)).accepted).toContainEqual(
      expect.objectContaining({ space: "gone", last_index: 0 }),
    );
    await cluster.restart(1);
    expect([await valueIn(cluster, "kept"), await valueIn(cluster, "gone")]).toEqual(["old", undefined]);
    await cluster.exits(0, "space rm gone --yes");
  }));

test("the copy of a running single node needs its loss accepted, and may reuse the id of a space in its notes", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    await cluster.host.ok("cp -a n1 copy");
    await cluster.exits(0, "space create later");
    await cluster.client("later").put("k", "v");
    await cluster.kill(1);
    await cluster.host.ok("cp n1/raft.db-acknowledged n1/raft.db-committed copy && rm -r n1 && mv copy n1");
    expect((await rejection(cluster.embed(1))).message).toContain("space default may lack acknowledged writes");
    await cluster.exits(0, "node repair --accept-loss --data n1 --yes");
    await cluster.restart(1);
    await cluster.exits(0, "space create new");
    await cluster.exits(0, "put --space new k v --timeout 10s");
  }));

test("after an accepted loss, a node does not lead alone where it has forgotten the other voters", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.exits(0, "space create team --voters 1");
    await cluster.client("team").put("k", "old");
    await cluster.restart(1);
    await cluster.exits(0, "space set team --voters 1,2,3");
    await cluster.kill(3);
    await cluster.client("team").put("k", acknowledged);
    await loseEnd(cluster, 1, "lost");
    await cluster.kill(2);
    expect(await cluster.exits(0, "node repair --accept-loss --data n1 --yes")).toContain(
      "still needs one of its other",
    );
    for (const id of [1, 2]) cluster.start(id);
    expect(await valueIn(cluster, "team")).toBe(acknowledged);
    await cluster.alarmsAre(1, []);
  }));

/** Node 2 is the only voter of `team`, and has lost a write that its learner, node 1, has. */
async function forgetBesideLearner(cluster: EmbeddedCluster): Promise<void> {
  await cluster.exits(0, "space create team --voters 1,2");
  await cluster.exits(0, "space set team --voters 2");
  // The indexes of one space say nothing about another.
  for (let count = 0; count < 30; count++) await cluster.client("team").put("earlier", "");
  await cluster.restart(2);
  await cluster.client("team").put("k", acknowledged);
  expect(await (await cluster.fetch(1, "/v1/spaces/team/kv/k")).text()).toBe(acknowledged);
  await loseEnd(cluster, 2, "lost");
}

test("a repair copies the lost writes of the only voter of a space from a learner", () =>
  withEmbedded({ flags }, async (cluster) => {
    await forgetBesideLearner(cluster);
    await cluster.exits(0, "node repair --data n2");
    cluster.start(2);
    expect(await valueIn(cluster, "team")).toBe(acknowledged);
    await cluster.alarmsAre(1, []);
  }));

test("an accepted loss keeps the writes of a learner", () =>
  withEmbedded({ flags }, async (cluster) => {
    await forgetBesideLearner(cluster);
    expect((await accept(cluster, 2)).accepted).toMatchObject([{ space: "team", kept_from: 1 }]);
    cluster.start(2);
    expect(await valueIn(cluster, "team")).toBe(acknowledged);
    await cluster.alarmsAre(1, []);
  }));

/** Nodes 1 and 2 are stopped, and have lost the last write of both spaces. Returns its revision in `team`. */
async function forgetOnMajority(cluster: EmbeddedCluster): Promise<number> {
  await cluster.exits(0, "space create team");
  for (const space of ["default", "team"]) await cluster.client(space).put("k", "old");
  for (const id of [1, 2]) await cluster.restart(id);
  await cluster.client().put("k", acknowledged);
  const { revision } = await cluster.client("team").put("k", acknowledged);
  for (const space of ["default", "team"])
    expect(await (await cluster.fetch(3, `/v1/spaces/${space}/kv/k`)).text()).toBe(acknowledged);
  for (const id of [1, 2]) await loseEnd(cluster, id, "lost");
  return revision;
}

test("the intact log wins, although its node was stopped while the other two accepted their loss", () =>
  withEmbedded({ flags }, async (cluster) => {
    await forgetOnMajority(cluster);
    await cluster.kill(3);
    for (const id of [1, 2]) expect((await accept(cluster, id)).accepted).toMatchObject([{ kept_from: id }, {}]);
    for (const id of cluster.ids) cluster.start(id);
    expect([await valueIn(cluster, "default"), await valueIn(cluster, "team")]).toEqual([acknowledged, acknowledged]);
    await cluster.alarmsAre(3, []);
  }));

test("only a second run gives up the writes of a node that responded to the first, and no revision repeats", () =>
  withEmbedded({ flags }, async (cluster) => {
    const revision = await forgetOnMajority(cluster);
    for (const id of [1, 2])
      expect(await cluster.exits(0, `node repair --accept-loss --data n${id} --yes`)).toMatch(/team .* log of node 3/);
    await cluster.kill(3);
    for (const id of [1, 2]) cluster.start(id);
    await waitsFor(cluster, 1, "waits for node 3");
    for (const id of [1, 2]) await cluster.kill(id);
    for (const id of [1, 2]) expect(await accept(cluster, id)).toMatchObject({ silent: [3 - id, 3], refilled: [] });
    for (const id of [1, 2]) cluster.start(id);
    expect(await valueIn(cluster, "team")).toBe("old");
    expect((await cluster.client("team").put("k", "later")).revision).toBeGreaterThan(revision);
    await cluster.exits(0, "node repair --data n3");
    await cluster.restart(3);
    expect((await cluster.client("team", [3]).get("k"))?.text).toBe("later");
  }));

test("the newest log wins, although the command has stopped its node before it runs on the other one", () =>
  withEmbedded({ flags, programs: { 1: [proaBinary()] } }, async (cluster) => {
    await cluster.client().put("k", "old");
    await cluster.restart(1);
    await cluster.client("default", [1]).put("k", acknowledged);
    await cluster.caughtUp();
    await cluster.restart(3);
    await cluster.client("default", [3]).put("later", acknowledged);
    await cluster.kill(1, "SIGKILL");
    rmSync(join(cluster.data(1), "raft.db-wal"));
    await loseEnd(cluster, 3, "lost");
    await cluster.kill(2);
    for (const id of [1, 3]) cluster.start(id);
    await until("node 1 has seen the log of node 3", async () => (await cluster.status(1))?.refill?.waiting_logs);
    await cluster.kill(3);
    await accept(cluster, 3);
    expect(await cluster.host.ok("proa node repair --accept-loss --data n1 --yes")).toMatch(
      /keeps the log of node 3[^]*start node 3 too/,
    );
    await cluster.kill(1);
    for (const id of [1, 3]) cluster.start(id);
    expect((await cluster.client("default", [1]).get("k"))?.text).toBe(acknowledged);
  }));

test("the executable records the feature level outside the log, and accepts a loss while no member responds", () =>
  withEmbedded({ flags, programs: { 2: [proaBinary()] } }, async (cluster) => {
    await until("the level is recorded", () => readStartRecord(cluster.data(2))?.level === supportedLevel);
    await cluster.restart(2);
    await cluster.client("default", [2]).put("k", acknowledged);
    await cluster.caughtUp();
    await cluster.kill(2, "SIGKILL");
    for (const id of [1, 3]) await cluster.kill(id);
    rmSync(join(cluster.data(2), "raft.db-wal"));
    expect(await cluster.host.ok("proa node repair --accept-loss --data n2 --yes")).toContain(
      "nodes 1 and 3 do not respond",
    );
    for (const id of cluster.ids) cluster.start(id);
    expect((await cluster.client("default", [2]).get("k"))?.text).toBe(acknowledged);
  }));

test("an accepted loss keeps the write of a member whose join was lost too, and that was stopped during the command", () =>
  withEmbedded({ nodes: 2, flags, programs: { 1: [proaBinary()], 3: [proaBinary()] } }, async (cluster) => {
    await cluster.client().put("k", "old");
    for (const id of [1, 2]) await cluster.restart(id);
    await cluster.reserve(3);
    await cluster.exits(0, `cluster add 3 ${cluster.addresses(3).join(" ")} --learner`);
    cluster.start(3);
    await cluster.client("default", [1]).put("k", acknowledged);
    await cluster.caughtUp();
    await cluster.kill(1, "SIGKILL");
    rmSync(join(cluster.data(1), "raft.db-wal"));
    await loseEnd(cluster, 2, "lost");
    await cluster.kill(3);
    await cluster.restart(1);
    await waitsFor(cluster, 1, "waits for node 2");
    await cluster.kill(1);
    for (const id of [1, 2]) expect((await accept(cluster, id)).accepted).toMatchObject([{ kept_from: id }]);
    for (const id of [3, 1, 2]) await cluster.restart(id);
    expect((await cluster.client("default", [1]).get("k"))?.text).toBe(acknowledged);
  }));

test("if a majority has lost its whole log before the first checkpoint, each error leads to a recovery from the last log", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.client().put("k", acknowledged);
    await cluster.caughtUp();
    for (const id of [1, 2]) await loseEnd(cluster, id, "lost");
    const start = `proa node start --id 1 --servers '${cluster.servers}' --data n1`;
    await cluster.host.fails(start, 9, "raft.db holds no log");
    await cluster.host.fails(start, 9, "help node recover");
    expect(await cluster.exits(3, "node repair --data n1")).toContain("help node recover");
    expect(await cluster.exits(9, "node repair --accept-loss --data n1 --yes")).toMatch(
      /holds no log[^]*help node recover/,
    );
    await cluster.kill(3);
    await cluster.exits(0, "node recover --data n3 --yes");
    cluster.start(3);
    expect((await cluster.client("default", [3]).get("k"))?.text).toBe(acknowledged);
  }));

test("--accept-loss refuses while a member runs that denies its status", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.host.ok("proa user add root:secret && proa auth enable");
    await cluster.restart(2);
    await cluster.exits(0, `put k "${acknowledged}" --user root:secret`);
    await loseEnd(cluster, 2, "lost");
    expect(await cluster.exits(6, "node repair --accept-loss --data n2 --yes")).toContain("does not give its status");
    await cluster.exits(0, "node repair --accept-loss --data n2 --yes --user root:secret");
  }));

test("a repair from the second voter keeps a space whose creation that voter has not applied", () =>
  withEmbedded({ nodes: 2, flags }, async (cluster) => {
    await cluster.exits(0, "space create solo --voters 2");
    await cluster.client("solo").put("k", acknowledged);
    for (const id of [1, 2]) await cluster.kill(id);
    // As after a power cut, node 1 does not know that its last entries are committed.
    rmSync(join(cluster.data(1), "raft.db-committed"));
    runSql(
      cluster.data(1),
      "UPDATE entries SET committed = (SELECT committed FROM entries WHERE idx = 4 AND group_id = 0)",
    );
    await cluster.restart(1);
    await until("node 1 has replayed its log", async () => (await cluster.statusOf(1)).catching_up === undefined);
    expect(await (await cluster.fetch(1, "/v1/spaces?consistency=stale")).text()).not.toContain("solo");
    await cluster.exits(0, "node repair --data n2");
    cluster.start(2);
    await cluster.caughtUp();
    expect(await valueIn(cluster, "solo")).toBe(acknowledged);
  }));

test("a repaired old copy does not lead the space of which it was the only voter", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.exits(0, "space create team --voters 1");
    await cluster.client("team").put("k", "old");
    await cluster.kill(1);
    await cluster.host.ok("cp -a n1 copy");
    cluster.start(1);
    await cluster.exits(0, "space set team --voters 1,2");
    await cluster.client("team").put("k", acknowledged);
    await cluster.kill(1);
    await cluster.host.ok("rm -r n1 && mv copy n1");
    expect(await cluster.exits(0, "node repair --data n1")).toContain("votes in space team only once a leader");
    await cluster.kill(2);
    cluster.start(1);
    await waitsFor(cluster, 1, "waits for node 2");
    await cluster.exits(3, "get --space team k --timeout 2s");
    cluster.start(2);
    expect(await valueIn(cluster, "team")).toBe(acknowledged);
    await cluster.alarmsAre(1, []);
  }));

test("a repaired copy from before a space waits in that space, until its loss is accepted", () =>
  withEmbedded({ flags }, async (cluster) => {
    await cluster.client().put("k", "formed");
    await cluster.kill(3);
    await cluster.host.ok("cp -a n3 copy");
    cluster.start(3);
    await cluster.exits(0, "space create solo --voters 3");
    await cluster.client("solo").put("k", acknowledged);
    await cluster.kill(3);
    await cluster.host.ok("rm -r n3 && mv copy n3");
    expect(JSON.parse((await cluster.proa("node repair --data n3 --json")).stdout).waiting).toEqual(["solo"]);
    cluster.start(3);
    await waitsFor(cluster, 3, "has no other voter that could refill it");
    await cluster.kill(3);
    expect(await cluster.exits(0, "node repair --accept-loss --data n3 --yes")).toContain("space solo");
    cluster.start(3);
    expect((await cluster.client("solo").put("k", "later")).revision).toBeGreaterThan(1e15);
  }));

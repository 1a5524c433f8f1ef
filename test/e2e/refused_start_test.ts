/** The checks of a start in situations that the generated operator does not draw, such as several file systems. */
import { expect, test } from "bun:test";
import { createServer } from "node:net";
import { once } from "node:events";
import { variants } from "../helpers/all_setups.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { type Scene, withScene } from "./directory_scene.ts";
import { withHosts } from "./host.ts";

const noRoot = missing(["setpriv", "unshare", "mount"], { root: true });
const rootTest = (title: string, body: (scene: Scene) => Promise<void>): void =>
  test.skipIf(noRoot !== null)(`${title}${leftOut(noRoot)}`, withScene(body));

rootTest(
  "errors name a lost or unreadable file, and a read of such a segment leaves the node running",
  async (scene) => {
    const { host } = scene;
    await scene.fill();
    await scene.reset("rm raft.db-wal");
    const saved = await host.ok("proa backup save partial.snapshot --data data 2>&1");
    expect(saved).toContain("missing: the log was committed up to index");
    expect(saved).not.toContain("nothing follows");
    await scene.reset("truncate -s 100 snapshots/0-*");
    expect((await host.run("proa backup save none.snapshot --data data")).stderr).toContain("corrupt or missing");

    for (const [file, hint] of Object.entries({ "identity.json": "put back the", "raft.db": "put raft.db back" })) {
      await scene.reset(`rm ${file}`);
      expect((await host.run("proa log verify data")).stderr).toContain(`hint: ${hint}`);
    }

    await scene.reset("chown root:root segments/1-1.segment");
    expect(await scene.refusal()).not.toBeNull();
    await host.ok(/run as root: (.*)/.exec(host.log)?.[1] ?? "false");
    expect(await scene.refusal()).toBeNull();
    await host.ok("chown root data/segments/0-1.segment; truncate -s 100 data/snapshots/1-*");
    await host.fails("proa get first0", 9, "0-1.segment");
    const { stdout } = await host.run("proa doctor");
    expect(stdout).toMatch(/0-1\.segment: its owner is uid 0, .* → run as root: chown -R 65534/);
    expect(stdout).toMatch(/cannot use a file that it needs: snapshot 1-/);
  },
);

rootTest("a rescue saves the snapshots of a lost log, and names the losses of every space", async (scene) => {
  const { host } = scene;
  await scene.fill();
  for (const damage of [": >raft.db", ": >raft.db; rm raft.db-wal", "rm raft.db*", "echo text >raft.db"]) {
    await scene.reset(`rm -f ../rescued; ${damage}`);
    expect(await scene.refusal()).toContain("proa backup save FILE --data DIR");
    await host.fails("proa backup save rescued --data data", 9, "left out the log");
    const saved = await host.ok("grep -aoE 'first[0-9]' rescued | wc -l");
    expect([damage, Number(saved) >= 40]).toEqual([damage, true]);
  }
  await scene.reset("rm raft.db raft.db-wal snapshots/1-*");
  const withoutSpace = await host.run("proa backup save rescued --data data");
  expect(withoutSpace.stdout).toContain("missing: the log was committed up to index");
  expect(withoutSpace.stderr).toContain("it has no log or snapshot of the space team");
  expect(withoutSpace.stderr).toMatch(/error: .*left out the log.*; these spaces are missing: team/);
  await host.fails("proa node recover --data data --yes", 5, "proa backup save FILE --data DIR");
  await scene.reset("rm segments/*-1.segment");
  const { stderr } = await host.run("proa backup save partial --data data");
  expect(stderr).toMatch(/"first0" .*0-1\.segment.*in the space team: left out .*"first0" .*1-1\.segment/);
});

rootTest("a rescue of a lost log without a snapshot states that nothing can be saved", async (scene) => {
  const { host } = scene;
  await host.start(scene.startCommand());
  await host.ok("proa put a 1 && proa node stop --data data");
  await scene.keep();
  for (const [damage, exit] of Object.entries({ "rm raft.db": 5, "truncate -s 5000 raft.db": 9, ": >raft.db": 9 })) {
    await scene.reset(damage);
    await host.fails("proa backup save rescued --data data", exit, "nothing can be saved from this directory");
  }
});

rootTest("log verify and a start agree about an empty raft.db and a truncated raft.db-wal", async (scene) => {
  const { host } = scene;
  await host.start(scene.startCommand());
  await host.ok("proa put a 1 && proa put b marker && proa put c 3");
  const { last_index: last } = await (await fetch(`http://${host.service}/api/status`)).json();
  await until("the commit note", async () => Number.parseInt(await host.ok("cat data/raft.db-committed")) >= last);
  await scene.keep();
  await scene.reset(": >raft.db"); // the write-ahead log of the first run has every page
  await host.fails("proa log verify data", 7, "raft.db is missing");
  expect(await scene.refusal()).toContain("raft.db is missing");

  await scene.reset("truncate -s $(grep -abo marker raft.db-wal | head -n 1 | cut -d: -f1) raft.db-wal");
  const loss = /ends at entry \d+, but entry \d+ was committed/;
  expect(await host.ok("proa log verify data 2>&1")).toMatch(loss);
  expect([await scene.refusal(), host.log]).toEqual([null, expect.stringMatching(loss)]);
});

rootTest("a start that its flags or ports prevent changes nothing", async (scene) => {
  const { host } = scene;
  const port = await freePort();
  const squatter = createServer().listen(port, "127.0.0.1").unref();
  await once(squatter, "listening");
  expect(await scene.refusal(`${scene.flags} --etcd-port ${port}`)).toContain("the port is in use");
  await host.ok("test ! -e data");
  expect(await scene.refusal()).toBeNull();
  await host.ok("echo a-long-password | proa user add root && proa auth enable");
  await host.ok("PROA_USER=root PROA_PASSWORD=a-long-password proa put a 1");
  await host.kill();
  const before = await scene.fingerprint();
  const rows = variants(
    [
      [`--id 1 --servers 1,127.0.0.1:${port},${host.service}`, "the port is in use"],
      [`--id 1 --servers '1,${host.at};2,127.0.0.1:${port}'`, "the server list names"],
      ["--listen 0.0.0.0", "accepts any sender"],
    ],
    {
      nightly: [[`--listen-client 127.0.0.1:${port}`, "the port is in use"]],
    },
  );
  for (const [flags, message] of rows) {
    expect(await scene.refusal(`--data data ${flags}`)).toContain(message);
    expect([flags, await scene.fingerprint()]).toEqual([flags, before]);
  }
  squatter.close();
});

for (const [folder, filler, alarm, finding] of variants(
  [["segments", "seq 999 | xargs touch", "low on inodes for its segments", "0 of 200 inodes free for"]],
  { nightly: [["snapshots", "cat /dev/zero > 1", "low on disk space for its snapshots", "0 B of 16"]] },
)) {
  rootTest(`a node starts with an alarm if it is ${alarm}`, async (scene) => {
    const { host } = scene;
    expect(await scene.refusal()).toBeNull();
    await host.kill();
    await host.ok(`mkdir volume; rm -rf data/${folder}; ln -s ../volume data/${folder}`);
    const fill = `mount -t tmpfs -o size=16m,nr_inodes=200 none volume; (cd volume; ${filler}) 2>/dev/null`;
    await host.start(`unshare -m sh -c '${fill}; proa log verify data; exec "$@"' sh ${scene.startCommand()}`);
    expect(host.log).toContain("the node will reject puts");
    expect((await host.run("proa put a 1")).stderr).toContain(alarm);
    expect((await host.run("proa doctor")).stdout).toContain(finding);
  });
}

rootTest("the start and log verify refuse a file system without bytes or inodes", async (scene) => {
  const { host } = scene;
  expect(await scene.refusal()).toBeNull();
  await host.ok("proa space create team");
  await host.ok("proa node stop --data data; rm -f data/raft.db-reserve; mv data kept; mkdir data");
  const fillers = ["seq 99 | xargs touch", "cat /dev/zero > 1; truncate -s -16K 1"];
  for (const filler of variants(fillers, { nightly: ["cat /dev/zero > 1"] })) {
    const { stdout, stderr } = await host.run(`unshare -m sh -c '
      mount -t tmpfs -o size=1m,nr_inodes=30 none data; cp -a kept/. data; (cd data; ${filler}) 2>/dev/null
      before=$(cksum data/*.*); proa log verify data >/dev/null; echo $?; ${scene.startCommand()}; echo $?
      test "$before" = "$(cksum data/*.*)" && echo unchanged'`);
    expect(stdout).toBe("7\n9\nunchanged\n");
    expect(stderr.match(/that a start needs/g)).toHaveLength(2);
  }
});

rootTest("log verify passes root's node in the private folder of another user", async (scene) => {
  await scene.host.ok("install -d -m 700 -o 65534 data");
  await scene.host.start(`proa node start ${scene.flags}`);
  await scene.host.kill();
  await scene.host.ok("proa log verify data");
});

rootTest("the start, log verify and the doctor agree about files outside the directory", async (scene) => {
  const { host } = scene;
  const restore = "rm -rf logs n.toml; install -d -o 65534 logs; install -m 644 -o 65534 /dev/null n.toml";
  await host.ok(restore);
  expect(await scene.refusal(`${scene.flags} --config n.toml --audit-log logs/audit`)).toBeNull();
  expect((await host.run("rm -r logs; proa doctor")).stdout).toContain("Cannot write the audit log");
  await host.kill();
  scene.flags = "--data data --existing";
  await host.ok(restore);
  const before = await scene.fingerprint();
  const { stderr } = await host.run(
    `unshare -m sh -c 'mount -t tmpfs -o nr_inodes=1 none logs; proa log verify data || ${scene.startCommand()}'`,
  );
  expect(stderr.match(/no free inode/g)).toHaveLength(2);
  expect(await scene.fingerprint()).toBe(before);

  expect(await host.ok("rm -r logs n.toml; proa log verify data 2>&1")).toMatch(/cannot start here: .* audit log/);
});

test(
  "a member that has lost raft.db-wal keeps its snapshot for a rescue until it has caught up",
  withHosts(async (a, b) => {
    const start = (id: number): string => `proa node start --data data --id ${id} --servers '1,${a.at};2,${b.at}'`;
    await Promise.all([a.start(start(1)), b.start(start(2))]);
    await b.ok(`proa put first 1 -e ${b.service} && proa node stop --data data`);
    await b.start(`${start(2)} --snapshot-entries 10 --log-level debug`);
    await b.ok(`printf %050000d 1 | proa put large - -e ${b.service}`);
    await until("a snapshot", async () => {
      await b.ok(`proa put small 1 -e ${b.service}`);
      return b.log.includes("snapshot taken");
    });
    await until("the commit note", async () => Number.parseInt(await b.ok("cat data/raft.db-committed")) >= 10);
    await Promise.all([a.kill(), b.kill()]);
    await b.fails("rm data/raft.db-wal; proa log verify data", 7, "raft.db-wal is lost");

    const files = await b.ok("ls data/snapshots/*.snapshot data/segments/*");
    await b.start(start(2), " role=");
    await b.ok("proa node stop --data data");
    expect(await b.ok("ls data/snapshots/*.snapshot data/segments/*")).toBe(files);
    expect(await b.ok("proa backup save rescued.snapshot --data data --json")).toMatch(/"keys": ?3/);

    await Promise.all([a.start(start(1)), b.start(start(2))]);
    await until("the removal of the snapshot", async () => (await b.ok("ls data/snapshots")) === "");
    expect(await b.ok(`proa get large --consistency stale -e ${b.service}`)).toHaveLength(50_000);
  }),
);

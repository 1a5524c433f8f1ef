/** What a restart inherits from the last start of a node. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stoppedNodeHint } from "../../cli/client/stopped_node.ts";
import { freePorts } from "../helpers/free_port.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";

test(
  "--existing keeps flags, variables and the file, also in a moved directory, and other starts name what they drop",
  withEmbeddedHosts(async (a) => {
    const [port] = await freePorts(1);
    const servesEtcd = async (): Promise<boolean> => (await a.run(`curl -s 127.0.0.1:${port}/version`)).status === 0;
    await a.ok(`echo 'log_format = "json"' > node.toml`);
    await a.start(`PROA_NO_UI=1 proa node start --data n --advertise ${a.at} --etcd-port ${port} --config node.toml`);
    await a.kill();
    await a.ok("mkdir other && mv n other/moved");

    await a.start("env -C other proa node start --existing --data moved");
    expect(a.log).toContain(`"settings":"--no-ui --etcd-port ${port} --config ${a.home}/node.toml"`);
    expect(await servesEtcd()).toBe(true);
    await a.ok(": > node.toml");
    a.signal("SIGHUP");
    await a.logs(" configuration reloaded");
    expect(a.log).not.toContain("require a restart");
    await a.ok("rm node.toml");
    a.signal("SIGHUP");
    await a.logs(" configuration not reloaded");
    await a.kill();

    await a.fails("proa node start --existing --data other/moved", 2, "node.toml: there is no such file");
    await a.ok("echo nonsense > node.toml");
    await a.fails("proa node start --existing --data other/moved", 2, "the node was last started with this file");

    // The released unit sets this variable.
    await a.start("PROA_EXISTING=true proa node start --data other/moved --no-ui");
    expect(a.log).toContain(`dropping settings of the last start settings="--etcd-port ${port} --config `);
    expect(await servesEtcd()).toBe(false);
    await a.kill();

    expect(await a.ok("proa config print --existing --data other/moved")).toContain("no_ui = true");
    expect(await a.ok("proa config print --reset-settings --data other/moved")).not.toContain("no_ui = true");
    await a.start("proa node start --existing --reset-settings --data other/moved");
    expect(a.log).toContain("info  dropping settings of the last start settings=--no-ui\n");
    await a.fails(
      "proa node start --reset-settings --data empty --exit-with-parent < /dev/null",
      2,
      "there is no node in",
    );
  }),
);

test(
  "a detached start drops a setting only on request",
  withEmbeddedHosts(async (a) => {
    const start = `proa node start --data n --advertise ${a.at} --detach`;
    const run = (flags: string) => a.ok(`${start} ${flags} && proa node stop --data n`);
    await run("--no-ui");
    for (const flags of ["", "--log-level debug"]) await a.fails(`${start} ${flags}`, 2, "of the last start: --no-ui");
    for (const flags of ["--no-ui --log-level debug", "--reset-settings", ""]) await run(flags);
  }),
);

test(
  "a restart says which settings it cannot repeat: those without a record, those of proa etcd, and a key from a pipe",
  withEmbeddedHosts(async (a) => {
    await a.embed(`--data ~/n --advertise ${a.at}`);
    await a.kill();
    const path = join(a.home, "n", "security.json");
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), start: undefined }));
    await a.start("proa node start --existing --data n");
    expect(a.log).toContain("the settings of the last start were not recorded");
    await a.kill();

    await a.ok(": > n/member"); // proa etcd marks its directories with this file
    await a.start("proa node start --existing --data n");
    expect(a.log).toContain("this member of proa etcd starts without its etcd port");
    await a.kill();
    await a.ok("rm n/member");

    const key = `--cluster-key-file <(echo ${"k".repeat(32)})`;
    await a.ok(`bash -c 'proa node start --existing --data n ${key} --detach' && proa node stop --data n`);
    expect(await a.refusal("--existing --data ~/n")).toMatch(/^2 .*pass --cluster-key-file again/s);
  }),
);

test(
  "config print shows what a start takes from the data directory, as a file that starts the same node, and a recovery keeps it",
  withEmbeddedHosts(async (a) => {
    const print = async (line: string): Promise<unknown> => JSON.parse(await a.ok(`${line} --data n --json`));
    await a.fails("proa config print --existing --data n", 0, "a start would fail");
    await a.ok(`echo 'no_ui = true' > node.toml`);
    const flags = "--cluster blue --transport udp --audit-log ~/audit --heartbeat 50ms --memory-limit 900MiB";
    await a.embed(`--id 7 --servers 7,${a.at} --data ~/n ${flags} --config ~/node.toml`);
    const recorded = {
      "transport.kind": { value: "udp", source: "n/security.json" },
      "audit.log": { value: `${a.home}/audit` },
    };
    expect(await print("PROA_LOG_LEVEL=warn proa config print --existing")).toMatchObject({
      ...recorded,
      id: { value: 7, source: "n/identity.json" },
      cluster: { value: "blue" },
      "timing.heartbeat": { value: "50ms", source: "n/security.json" },
      no_ui: { value: true, source: `${a.home}/node.toml:1` },
      log_level: { source: "PROA_LOG_LEVEL" },
      memory: { value: "small" },
    });
    const plain = await print("proa config print");
    expect(plain).toMatchObject({ ...recorded, "timing.heartbeat": { source: "default" } });
    expect(plain).not.toHaveProperty("id");
    await a.fails("proa config print --data n", 0, "would drop these settings of the last start: --heartbeat 50ms");
    await a.fails("proa config print --existing --data n --id 2", 0, "belongs to node 7");
    expect(await print("proa config print --reset-settings --insecure")).not.toHaveProperty(["audit.log"]);

    await a.ok("proa config print --existing --data n > all.toml");
    await a.kill();
    await a.embed("--config ~/all.toml", "node 7 serving");
    await a.connect().put("a", "1"); // an empty log cannot be recovered

    await a.kill();
    await a.start(JSON.parse(await a.ok("proa node recover --data n --yes --json")).next);
    expect((await a.admin.status()).transport.kind).toBe("udp");
  }),
);

test(
  "the hints for a single voter and for an empty directory never create a second cluster",
  withEmbeddedHosts(async (a, b) => {
    await a.start(`proa node start --data n --advertise ${a.at} --no-ui`);
    await a.connect().put("greeting", "hello");
    const { stdout } = await a.run(`proa doctor --json -e ${a.service}`);
    const [, stop = "", grow = ""] = /(proa node stop [^;"]*); ([^;"]*--init[^;"]*)/.exec(stdout) ?? [];
    await a.ok(stop);
    await a.start(grow.replace("HOST", a.at));
    expect(a.log).toContain("using settings of the last start settings=--no-ui");

    expect(stoppedNodeHint({ PROA_DATA: `${a.home}/n` })).toContain("start this host's node");

    const { stderr } = await b.run("proa node start --existing --data lost");
    expect(stderr).not.toContain("omit --existing");
    const [rejoin = ""] = /PROA_JOIN_TOKEN=.*?lost/.exec(stderr) ?? [];
    await b.start(`${rejoin.replace("=TOKEN", `=${await a.token()}`).replace("HOST", a.service)} --advertise ${b.at}`);
    await b.logs("administrator context saved");
    expect((await b.connect().get("greeting")).text).toBe("hello");
  }),
);

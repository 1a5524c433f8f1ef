/** `--init`, join tokens, and what a node does about its own security. test/long/hosts_test.ts uses separate hosts. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { nightlyTest } from "../helpers/all_setups.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { pki, withHosts } from "./host.ts";

test(
  "a plain node grows into a secure cluster that outlives its first host",
  withHosts(async (a, b, c) => {
    await a.start(`proa node start --advertise ${a.at}`);
    await a.ok(`proa put greeting hello -e ${a.service} && proa node stop`);
    await a.start(`proa node start --init --advertise ${a.at}`);
    const token = await a.token();
    writeFileSync(join(b.home, "token.txt"), `\uFEFF${token} \r\n`, "utf16le");
    const joinB = `proa node start --join ${a.service} --advertise ${b.at} --token-file token.txt`;
    await Promise.all([
      b.start(joinB, "is a voter"),
      c.start(`PROA_JOIN_TOKEN=${token} proa node start --join ${a.service} --advertise ${c.at}`, "is a voter"),
    ]);
    const anonymous = `XDG_CONFIG_HOME=/nowhere proa get greeting -e ${b.service} --ca ${pki}/ca.crt`;
    await b.fails(anonymous, 8, "authentication is required");
    await b.ok("XDG_CONFIG_HOME=/nowhere proa node status --data .local/state/proa/node");
    await b.ok("echo new-password | proa node reset-password");
    expect(await b.ok(`${anonymous} --user root:new-password`)).toBe("hello");

    await a.kill();
    await b.ok(`proa wait leader && proa token revoke ${token} && rm token.txt && proa node stop`);
    await b.start(`${joinB} --cert-lifetime 10s`);
    b.log = "";
    await b.logs("certificate renewed");
    await b.ok("proa cluster remove 1");
    await a.fails(`proa get greeting -e ${b.service} --cert ${pki}/node.crt`, 8, "node 1 was removed");
    await a.start("proa node start", "https://");
    await b.logs("node 1 was removed from the cluster, so its certificate is revoked");
    await a.logs("this node was removed from the cluster");
    expect(await c.ok("proa get greeting")).toBe("hello");
  }),
);

test(
  "a bad token or a server with another CA is rejected and changes nothing",
  withHosts(async (a, other, b) => {
    await Promise.all([a, other].map((host) => host.start(`proa node start --init --advertise ${host.at}`)));
    const [token, expired, revoked] = [
      await a.token(),
      await a.ok("proa token create --ttl 1ms"),
      await a.ok("proa token create"),
    ];
    await a.ok(`proa token revoke ${revoked}`);
    expect((await a.ok("proa token ls")).match(/valid|expired/g)).toEqual(["valid", "expired"]);
    const lastIndex = "proa node status | grep ^last_index";
    const before = await a.ok(lastIndex);
    for (const [server, text, exit, message] of [
      [a, `${token.slice(0, -8)}00000000`, 8, "wrong or was revoked"],
      [a, expired, 8, "expired at"],
      [a, revoked, 8, "wrong or was revoked"],
      [a, token.slice(0, -1), 2, "incomplete"],
      [a, "x".repeat(32), 8, "does not know this join token"],
      [
        a,
        `${token} --advertise ${a.at} --listen ${b.peer} --listen-service ${b.service} --transport udp`,
        2,
        "--cluster-key-file",
      ],
      [other, token, 8, "is not the CA that the join token pins"],
    ] as const)
      await b.fails(`PROA_ADVERTISE=${b.at} proa node start --join ${server.service} --token ${text}`, exit, message);
    await b.fails(`proa node start --join ${a.service} --id 2 --data n`, 8, "replace --id with --token");
    const impostor = `--advertise ${a.peer},${b.service} --listen ${b.peer} --listen-service ${b.service}`;
    await b.start(
      `proa node start --join ${a.service} --token ${token} ${impostor}`,
      "node 1 is running at that address",
    );
    await b.kill();
    expect([readdirSync(b.home), await a.ok(lastIndex)]).toEqual([[], before]);

    await other.kill();
    await other.fails(`proa node start --join ${a.service} --token ${token}`, 9, "another CA");

    await a.ok(`cp -r ${pki} old && proa node stop`);
    await a.start("proa node start --init --new-ca", "cluster initialized");
    await a.fails(`proa put a 1 --cert old/root.crt --ca old/ca.crt`, 8, "Cannot trust");
    await b.start(
      `proa node start --join ${a.service} --advertise ${b.at} --token ${await a.token()} --learner`,
      "context saved",
    );
    expect(await b.ok("proa cluster members")).toContain("learner");
  }),
);

test(
  "a restart keeps TLS, the cluster key and the audit log; weakening them requires --insecure",
  withHosts(async (a, b) => {
    await a.ok(`proa cert ca && proa cert node --servers '1,${a.at};2,${b.at}' && proa cert client root`);
    writeFileSync(join(a.home, "key"), "k".repeat(64));
    const root = `proa -e ${a.service} --cert tls/root.crt`;
    await a.start(
      `proa node start --id 1 --servers 1,${a.at} --data n --cert tls/node-1.crt --cluster-key-file key --audit-log audit`,
    );
    await a.ok(`${root} user add root:password && ${root} auth enable && proa node stop --data n && : > node.toml`);
    await a.fails("proa node start --data n --listen 0.0.0.0 --cert missing.crt", 8, "missing.crt");

    await a.start("proa node start --data n --config node.toml", "https://");
    await a.ok(`mv audit audit.1 && echo 'log_format = "json"\nmemory = "small"' > node.toml`);
    a.signal("SIGHUP");
    await a.logs('"settings":"memory"');
    await a.ok(`${root} cluster add 2 ${b.at} --learner`);
    const audit = (): string => readFileSync(join(a.home, "audit"), "utf8");
    await until("the new audit file has the change", () => Promise.resolve(audit().includes("members")));
    await b.start(
      `proa node start --id 2 --join ${a.service} --data n --cert ../a/tls/node-2.crt --cluster-key-file ../a/key`,
    );
    await a.ok(`${root} cluster promote 2 && proa node stop --data n`);

    await a.start("proa node start --data n --insecure", "http://");
    await a.kill();
    await a.fails("proa node start --data n --listen 0.0.0.0", 2, "accepts any sender");
  }),
);

nightlyTest(
  "a repair without the root role and a replacement without a space's quorum change nothing",
  withHosts(async (a, b, c) => {
    await a.start(`proa node start --init --advertise ${a.at} --cert-lifetime 7d`, "cluster initialized");
    const { stdout: findings } = await a.run("proa doctor");
    expect(findings).not.toContain("expires");
    expect(findings).toContain("proa token create");
    const joinAs = `proa node start --join ${a.service} --token ${await a.token()} --advertise`;
    for (const host of [b, c]) await host.start(`${joinAs} ${host.at}`, "is a voter");

    expect(await a.ok(`proa cert show https://${b.service}/behind/a/proxy --ca ${pki}/ca.crt`)).toContain("node:2");

    await a.ok("proa user add ada:password");
    await c.fails(`proa node repair --data ${pki}/.. --user ada:password`, 8, "root");
    await c.ok(`proa node status --data ${pki}/..`);

    await a.ok("proa space create solo --voters 3 && proa space create trio --voters 1,2,3");
    await a.fails("PROA_SPACE=trio proa cluster set backup_to=none", 2, "--space default");
    await a.ok("PROA_SPACE=trio proa cluster set backup_to=none --space default");
    await c.wipe();
    await c.start(`${joinAs} ${c.at}`, "no quorum in the space solo");
    expect(await a.ok("proa space show trio")).toContain("1,2,3");
    await a.ok("proa space rm solo --yes");
    await c.logs("is a voter");
    expect(await a.ok("proa space show trio")).toContain("1,2,4");
    expect(await a.ok("proa node stop -q && proa node recover --yes")).toMatch(
      /: proa node start --existing --data \S+$/,
    );
  }),
);

test(
  "a host that ran a member creates no cluster on the same empty path, and reads its settings from pipes",
  withHosts(async (a, b) => {
    writeFileSync(
      join(a.home, "node.toml"),
      `id = 1\nservers = "1,${a.at};2,${b.at}"\ndata = "volume"\n[timing]\nheartbeat = "90ms"\n`,
    );
    const start = "proa node start --config <(cat node.toml) --cluster-key-file <(printf %064d 1)";
    await a.ok(`bash -c '${start} 2>log & until grep -qE "serving|error" log; do sleep 0.05; done; kill $!; wait'`);
    expect(readFileSync(join(a.home, "log"), "utf8")).toContain("node 1 serving");
    expect(await a.ok("proa config print --existing --data volume")).toContain(
      "# the piped --config of the last start",
    );
    await a.ok("mv volume unmounted");
    await a.fails("proa node start --data volume", 2, "this host ran node 1 of the cluster");
    await a.fails("ln -s . link && proa node start --data link/volume", 2, "this host ran node 1 of the cluster");
    expect(existsSync(join(a.home, "volume"))).toBe(false);
    // The record of format 1, from a volume that is not mounted now.
    const sample = `{"format":1,"data":"${a.home}/volume","cluster":"proa","id":1,"peers":["${b.service}"],"device":-1}`;
    await a.ok(`echo '${sample}' | tee .local/state/proa/members/*.json`);
    await a.fails("proa node start --config node.toml", 2, "check that its volume is mounted");
  }),
);

const noMount = missing(["mount"], { root: true });

test.skipIf(noMount !== null)(
  `a node starts after another program has used up the released disk reserve${leftOut(noMount)}`,
  withHosts(async (a) => {
    await a.ok("mkdir n && mount -t tmpfs -o size=60m tmpfs n");
    try {
      const start = `proa node start --init --advertise ${a.at} --data n`;
      await a.start(start, "cluster initialized");
      await until("the reserve exists", () => Promise.resolve(existsSync(join(a.home, "n/raft.db-reserve"))));
      await a.ok("proa put greeting hello");
      await a.run("cat /dev/zero >> n/other");
      await a.logs("NOSPACE");
      await until("the reserve is released", async () => (await a.run("find n/*-reserve -size +4M")).stdout === "");
      await a.kill();
      await a.run("cat /dev/zero >> n/other");
      await a.start(start);
      expect(await a.ok("proa get greeting && proa del -q greeting")).toBe("hello");
    } finally {
      await a.ok("umount -l n");
    }
  }),
);

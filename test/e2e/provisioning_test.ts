/** `--init`, join tokens, and what a node does about its own security. test/long/hosts_test.ts uses separate hosts. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { leftOut, missing } from "../helpers/tools.ts";
import { extendedTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { pki } from "./host.ts";

test(
  "a plain node grows into a secure cluster that outlives its first host",
  withEmbeddedHosts(async (a, b, c) => {
    await a.embed(`--advertise ${a.at}`);
    await a.connect().put("greeting", "hello");
    await a.kill();
    await a.start(`proa node start --init --advertise ${a.at}`);
    const token = await a.token();
    writeFileSync(join(b.home, "token.txt"), `\uFEFF${token} \r\n`, "utf16le");
    const joinB = `--join ${a.service} --advertise ${b.at} --token-file ~/token.txt`;
    c.options.env["PROA_JOIN_TOKEN"] = token;
    await Promise.all([b.embed(joinB, "is a voter"), c.embed(`--join ${a.service} --advertise ${c.at}`, "is a voter")]);
    const anonymous = `XDG_CONFIG_HOME=/nowhere proa get greeting -e ${b.service} --ca ${pki}/ca.crt`;
    await b.fails(anonymous, 8, "authentication is required");
    await b.ok("XDG_CONFIG_HOME=/nowhere proa node status --data .local/state/proa/node");
    await b.fails("proa node reset-password </dev/null", 2, "pass the new password on stdin");
    await b.ok("echo new-password | proa node reset-password");
    expect(await b.ok(`${anonymous} --user root:new-password`)).toBe("hello");

    await a.kill();
    await b.ok(`proa wait leader && proa token revoke ${token} && rm token.txt`);
    await b.kill();
    await b.embed(`${joinB} --cert-lifetime 10s`);
    b.log = "";
    await b.logs("certificate renewed");
    await c.admin.removeMember(1);
    await a.fails(`proa get greeting -e ${b.service} --cert ${pki}/node.crt`, 8, "node 1 was removed");
    await a.embed("", "https://");
    await b.logs("node 1 was removed from the cluster, so its certificate is revoked");
    await a.logs("this node was removed from the cluster");
    expect((await c.connect().get("greeting")).text).toBe("hello");
  }),
);

test(
  "a bad token or a server with another CA is rejected and changes nothing",
  withEmbeddedHosts(async (a, other, b) => {
    await Promise.all([a.init(), other.init()]);
    const [token, expired, revoked] = [
      await a.token(),
      await a.ok("proa token create --ttl 1ms"),
      (await a.admin.createJoinToken()).token,
    ];
    await a.ok(`proa token revoke ${revoked}`);
    expect((await a.ok("proa token ls")).match(/valid|expired/g)).toEqual(["valid", "expired"]);
    const lastIndex = async () => (await a.admin.status()).last_index;
    await until("the host's certificate is listed", async () => (await a.admin.certificates()).certificates.length > 0);
    const before = await lastIndex();
    for (const [server, text, exit, message] of [
      [a, `${token.slice(0, -8)}00000000`, 8, "wrong or was revoked"],
      [a, expired, 8, "expired at"],
      [a, revoked, 8, "wrong or was revoked"],
      [a, token.slice(0, -1), 2, "incomplete"],
      [a, "x".repeat(32), 8, "does not know this join token"],
      [a, `${token} --transport udp`, 2, "--cluster-key-file"],
      [other, token, 8, "is not the CA that the join token pins"],
    ] as const)
      expect(await b.refusal(`--advertise ${b.at} --join ${server.service} --token ${text}`)).toMatch(
        new RegExp(`^${exit} .*${message}`, "s"),
      );
    await b.fails(`proa node start --join ${a.service} --id 2 --data n`, 8, "replace --id with --token");
    const impostor = `--advertise ${a.peer},${b.service} --listen ${b.peer} --listen-client ${b.service}`;
    await b.start(
      `proa node start --join ${a.service} --token ${token} ${impostor}`,
      "node 1 is running at that address",
    );
    await b.kill();
    expect([readdirSync(b.home), await lastIndex()]).toEqual([[], before]);

    await other.kill();
    expect(await other.refusal(`--join ${a.service} --token ${token}`)).toMatch(/^9 .*another CA/);

    await a.ok(`cp -r ${pki} old`);
    await a.kill();
    await a.embed("--init --new-ca", "cluster initialized");
    await a.fails(`proa put a 1 --cert old/root.crt --ca old/ca.crt`, 8, "Cannot trust");
    await b.join(a, "--learner");
    expect((await b.admin.members()).learners).toEqual([2]);
  }),
);

test(
  "a node of --init keeps TLS when its certificates are lost or corrupt, and does not start without raft.db-wal",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.connect().put("k", "v");
    const { fingerprint } = await a.admin.ca();
    await a.ok(`cp -r ${pki}/.. copy && rm copy/raft.db-wal`);
    for (const damage of [`rm -r ${pki}`, `printf '!!!!' | dd of=${pki}/ca.key bs=1 seek=120 conv=notrunc`]) {
      await a.kill();
      await a.ok(damage);
      await a.embed("--existing", "serving https://");
      expect([(await a.admin.ca()).fingerprint, (await a.connect().get("k")).text]).toEqual([fingerprint, "v"]);
    }
    await a.kill();
    expect(await a.refusal("--data ~/copy")).toContain("loss of raft.db-wal");
  }),
);

test(
  "a restart keeps TLS, the cluster key and the audit log; weakening them requires --reset-settings --insecure",
  withEmbeddedHosts(async (a, b) => {
    await a.ok(`proa cert ca && proa cert node --servers '1,${a.at};2,${b.at}' && proa cert client root`);
    writeFileSync(join(a.home, "key"), "k".repeat(64));
    const admin = () => a.connect({ tls: { cert: join(a.home, "tls/root.crt") } }).admin;
    await a.embed(`${staticFlags(a)} --cert ~/tls/node-1.crt --cluster-key-file ~/key --audit-log ~/audit`);
    await admin().addUser({ name: "root", password: null });
    await admin().setAuth(true);
    await a.kill();
    expect(await a.refusal("--data ~/data --listen 0.0.0.0 --cert ~/missing.crt")).toMatch(
      /^8 .*the certificate file .*no such file/,
    );

    await a.ok(": > node.toml");
    await a.start("proa node start --data data --config node.toml", "https://");
    await a.ok(`mv audit audit.1 && echo 'log_format = "json"\nmemory = "small"' > node.toml`);
    a.signal("SIGHUP");
    await a.logs('"settings":"memory"');
    await admin().addLearner({ id: 2, replicate: b.peer, service: b.service });
    const audit = (): string => readFileSync(join(a.home, "audit"), "utf8");
    await until("the new audit file has the change", () => Promise.resolve(audit().includes("members")));
    await b.embed(
      `--id 2 --join ${a.service} --data ~/data --cert ~/../a/tls/node-2.crt --cluster-key-file ~/../a/key`,
    );
    await admin().promote(2);
    await a.kill("SIGTERM");

    await a.embed("--data ~/data --reset-settings --insecure", "http://");
    await a.kill();
    expect(await a.refusal("--data ~/data --listen 0.0.0.0")).toMatch(/^2 .*accepts any sender/);
  }),
);

extendedTest(
  "a repair without the root role and a replacement without a space's quorum change nothing",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init("--cert-lifetime 7d");
    const { stdout: findings } = await a.run("proa doctor");
    expect(findings).not.toContain("expires");
    expect(findings).toContain("proa token create");
    await b.join(a);
    await c.start(`proa node start --join ${a.service} --token ${await a.token()} --advertise ${c.at}`, "is a voter");

    expect(await a.ok(`proa cert show https://${b.service}/behind/a/proxy --ca ${pki}/ca.crt`)).toContain("node:2");

    await a.admin.addUser({ name: "ada", password: "password" });
    await c.fails(`proa node repair --data ${pki}/.. --user ada:password`, 8, "root");
    expect((await c.admin.status()).node_id).toBe(3);

    await a.admin.createSpace({ name: "solo", voters: [3] });
    await a.admin.createSpace({ name: "trio", voters: [1, 2, 3] });
    await a.fails("PROA_SPACE=trio proa cluster set backup_to=none", 2, "--space default");
    await a.ok("PROA_SPACE=trio proa cluster set backup_to=none --space default");
    await c.wipe();
    const joining = c.join(a);
    await until("the join is rejected", () => c.log.includes("no quorum in the space solo"));
    expect((await a.admin.space("trio")).voters).toEqual([1, 2, 3]);
    await a.admin.removeSpace("solo", { force: true });
    await joining;
    expect((await a.admin.space("trio")).voters).toEqual([1, 2, 4]);
    await Promise.all([a.kill(), b.kill(), c.kill()]);
    expect(await a.ok("proa node recover --yes")).toMatch(/: proa node start --existing --data \S+$/);
  }),
);

test(
  "a host that ran a member creates no cluster on the same empty path, and reads its settings from pipes",
  withEmbeddedHosts(async (a, b) => {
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
    await a.ok("ln -s . link");
    expect(await a.refusal("--data ~/link/volume")).toMatch(/^2 .*this host ran node 1 of the cluster/);
    expect(existsSync(join(a.home, "volume"))).toBe(false);
    // The record of format 1, from a volume that is not mounted now.
    const sample = `{"format":1,"data":"${a.home}/volume","cluster":"proa","id":1,"peers":["${b.service}"],"device":-1}`;
    await a.ok(`echo '${sample}' | tee .local/state/proa/members/*.json`);
    expect(await a.refusal("--config ~/node.toml")).toMatch(/^2 .*check that its volume is mounted/s);
  }),
);

const noMount = missing(["mount"], { root: true });

test.skipIf(noMount !== null)(
  `a node starts after another program has used up the released disk reserve${leftOut(noMount)}`,
  withEmbeddedHosts(async (a) => {
    await a.ok("mkdir n && mount -t tmpfs -o size=60m tmpfs n");
    try {
      const flags = `--init --advertise ${a.at} --data ~/n`;
      await a.start(`proa node start ${flags}`, "context saved");
      await until("the reserve exists", () => Promise.resolve(existsSync(join(a.home, "n/raft.db-reserve"))));
      await a.connect().put("greeting", "hello");
      await a.run("cat /dev/zero >> n/other");
      await a.logs("NOSPACE");
      await until("the reserve is released", async () => (await a.run("find n/*-reserve -size +4M")).stdout === "");
      await a.kill();
      await a.run("cat /dev/zero >> n/other");
      await a.start(`proa node start ${flags}`);
      expect((await a.connect().get("greeting")).text).toBe("hello");
      await a.connect().delete("greeting");
    } finally {
      await a.ok("umount -l n");
    }
  }),
);

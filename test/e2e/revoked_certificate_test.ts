/** Revoked client certificates with real TLS. The simulator checks the races and the outages. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { type LocalHost, pki } from "./host.ts";

/** Resolves once the background command has written `text` to `file`. */
function written({ home }: LocalHost, file: string, text: string): Promise<unknown> {
  const path = join(home, file);
  return until(`${file} has ${text}`, () => existsSync(path) && readFileSync(path, "utf8").includes(text));
}

test(
  "a revoked certificate ends on a follower, on the host of a node, and in a restored backup",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    await b.join(a, "--learner --audit-log ~/audit.log");
    await a.connect().put("k", "v");
    await a.admin.addUser({ name: "ada", password: null, roles: ["root"] });
    for (const name of ["lost", "kept"]) {
      await a.ok(`proa context export ${c.home}/${name}.json --for ada --days 2 --no-renew`);
      await c.ok(`proa context import ${name}.json --name ${name}`);
    }
    await until("both hosts are listed", async () => (await b.admin.certificates()).certificates.length === 4);
    const [lost, kept] = JSON.parse(await a.ok("proa cert ls --json")).certificates.filter(
      ({ name }) => name === "ada",
    );
    const watch = c.run(`proa watch k --from 1 --context lost -e ${b.service} >watch.out`);
    await written(c, "watch.out", "v");

    await a.ok(`cp ${pki}/root.key root.key`);
    await b.fails("proa cert revoke ada", 2, "neither a file nor a serial number");
    await c.fails("proa cert revoke lost.json --context lost", 2, "this request uses it");
    await a.fails(`proa cert revoke ${pki}/node.crt`, 2, "it is valid for a node");
    await c.fails("cat lost.json kept.json >both && proa cert revoke both", 2, "2 certificates were given");
    await c.fails(`proa cert revoke ${a.home}/root.key`, 8, "specify the certificate, and not its key");
    await a.admin.changeUser("ada", { password: "set by the holder" });
    const revoked = await b.run(`proa cert revoke ${c.home}/lost.json -e ${b.service}`);
    expect(revoked).toMatchObject({ status: 0, stdout: `ok revoked the certificate ${lost?.serial} of ada\n` });
    expect(revoked.stderr).toMatch(/ada still has a password.*proa user passwd ada/);
    expect(revoked.stderr).toContain(`another valid certificate: ${kept?.serial}\n`);
    expect(await watch).toMatchObject({ status: 8, stderr: expect.stringContaining("was revoked") });
    await c.fails("proa get k --context lost", 8, `its certificate ${lost?.serial} was revoked`);
    expect(await c.ok("proa get k --context kept")).toBe("v");
    await written(b, "audit.log", `"change":"revoke","serial":"${lost?.serial}","name":"ada","outcome":"ok"`);

    const { findings } = JSON.parse((await c.run(`proa doctor --json --context kept`)).stdout);
    expect(findings.filter(({ name }) => name === "certificates")).toMatchObject([
      { severity: "critical", here: true },
    ]);
    await a.ok("proa context export secret.json --for ada --days 2");
    const advice = /^advice .* of ada has no successor.*--for ada --lifetime 2d/m;
    await until("the doctor has the list", async () => advice.test((await b.run("proa doctor")).stdout));

    await b.ok(`cp -r ${pki} copy && proa cert revoke ${pki}/root.crt && proa get k`);
    expect((await b.run(`cmp copy/root.key ${pki}/root.key`)).status).toBe(1);
    await b.fails(`proa get k --cert copy/root.crt -e ${a.service}`, 8, "was revoked");

    await a.ok("proa backup save saved");
    await Promise.all([a.kill(), b.kill()]);
    await a.ok("proa backup restore saved --data restored");
    await a.init("--existing --data ~/restored");
    await c.fails(`proa get k --context lost -e ${a.service}`, 8, "was revoked");
    const list = await c.ok(`proa cert ls --context kept -e ${a.service}`);
    expect(list).toMatch(new RegExp(`${lost?.serial}\\s+ada\\s.*revoked`));
    expect(list).toMatch(new RegExp(`${kept?.serial}\\s+ada\\s.*valid`));
  }),
);

const lacking = missing(["etcdctl", "curl", "openssl"]);

test.skipIf(lacking !== null)(
  `without users, a certificate of the operator's CA is revoked for curl, etcdctl and open connections${leftOut(lacking)}`,
  withEmbeddedHosts(async (a) => {
    const etcd = `https://127.0.0.1:${await freePort()}`;
    const sign = (name: string, ca: string, serial: number): string =>
      `openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app -keyout tls/${name}.key | ` +
      `openssl x509 -req -CA ${ca}/ca.crt -CAkey ${ca}/ca.key -set_serial ${serial} -out tls/${name}.crt`;
    await a.ok("proa cert ca && proa cert ca --dir other --name other && proa cert node 127.0.0.1 --name node");
    await a.ok([sign("lost", "tls", 10), sign("twin", "other", 10), sign("app", "tls", 0x8001)].join(" && "));
    await a.ok("cat other/ca.crt >>tls/ca.crt");
    await a.embed(`${staticFlags(a)} --etcd-port ${new URL(etcd).port} --cert ~/tls/node.crt`);
    const twin = a.connect({ tls: { cert: join(a.home, "tls/twin.crt") } });
    const proa = (line: string): string => `proa ${line} -e ${a.service} --cert tls/twin.crt`;
    const files = (name: string): string => `--cacert tls/ca.crt --cert tls/${name}.crt --key tls/${name}.key`;
    const etcdctl = (name: string): string => `ETCDCTL_API=3 etcdctl --endpoints ${etcd} ${files(name)}`;
    const statusesOf = (name: string): Promise<string> =>
      a.ok(
        `curl -s ${files(name)} -w '%{http_code} ' -o /dev/null https://${a.service}/v1/kv/k -o /dev/null ` +
          `https://${a.service}/v1/auth -o /dev/null ${etcd}/version`,
      );
    await twin.put("k", "before");
    const watches = [
      a.run(`${etcdctl("lost")} watch k --rev 1 >grpc.out`),
      a.run(`curl -sN ${files("lost")} ${etcd}/v3/watch -d '{"create_request":{"key":"aw=="}}' >gateway.out`),
    ];
    await Promise.all([written(a, "grpc.out", "before"), written(a, "gateway.out", "created")]);
    expect(await statusesOf("lost")).toBe("200 200 200");

    expect(await a.ok(proa("cert revoke tls/lost.crt"))).toBe("ok revoked the certificate 0A of app");
    await twin.put("k", "after");
    const [grpc] = await Promise.all(watches);
    expect(grpc?.stderr).toContain("its certificate 0A was revoked");
    expect(await a.ok("cat grpc.out gateway.out")).not.toMatch(/after|YWZ0ZXI/);
    expect([await statusesOf("lost"), await statusesOf("twin")]).toEqual(["401 401 403", "200 200 200"]);
    await a.fails(`${etcdctl("lost")} get k`, 1, "its certificate 0A was revoked");

    // A client that has replaced its files moves its open connection to the new certificate.
    const client = connect({ endpoints: [a.service], tls: { cert: join(a.home, "tls/app.crt") }, timeoutMs: 30_000 });
    try {
      await client.get("k");
      await a.ok(`cp tls/app.crt old.crt && ${sign("app", "tls", 12)}`);
      await a.fails(proa('cert revoke "$(openssl x509 -in old.crt -noout -serial)"'), 2, "lists no certificate");
      await a.ok(proa("cert revoke old.crt"));
      expect((await client.get("k"))?.text).toBe("after");
    } finally {
      await client.close();
    }
    expect(await a.ok(proa("cert ls"))).toMatch(/^8001\s+app\s.*revoked /m);
  }),
);

/** Replacing the CA of a running cluster. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { connect } from "../../src/connect.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";
import { type LocalHost, pki } from "./host.ts";
import { extendedTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { signAuthority } from "../../src/net/tls/issue.ts";

function filesOf(host: LocalHost, name: "root" | "node", directory = pki): { ca: string; cert: string; key: string } {
  const path = (file: string): string => join(host.home, directory, file);
  return { ca: path("ca.crt"), cert: path(`${name}.crt`), key: path(`${name}.key`) };
}

test(
  "a rotation that would take the role root from its caller is refused, and names the export",
  withEmbeddedHosts(async (a, laptop) => {
    await a.init();
    await laptop.ok(`mkdir copy && cp ${a.home}/${pki}/ca.crt ${a.home}/${pki}/root.* copy`);
    for (const flags of ["", "--overlap 1h"])
      await laptop.fails(`proa cert rotate -e ${a.service} --cert copy/root.crt ${flags}`, 6, "export FILE --for root");
    expect((await a.admin.ca()).previous).toBeNull();
    await a.ok(`proa context export ${laptop.home}/root.json --for root`);
    await laptop.ok("proa context import root.json --replace && proa cert rotate --overlap 1h && proa token create");
  }),
);

test(
  "a rotation outlasts a restart of the leader, loses no write, and locks out a holder of the old key",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    await b.join(a);
    await b.admin.addUser({ name: "ada", password: "secret", roles: ["root"] });
    const { token: accessToken } = await b.admin.signIn({ user: "ada", password: "secret" });
    const { token: joinToken } = await b.admin.createJoinToken();
    await c.ok(`proa cert client root --ca ../b/${pki}/ca.crt --ca-key ../b/${pki}/ca.key --dir stolen`);
    const oldKeys = await a.ok(`cat ${pki}/*.key`);

    await using client = connect({ endpoints: [a.service, b.service], tls: filesOf(b, "root"), timeoutMs: 30_000 });
    await client.incr("counter");
    let [written, isWriting] = [1, true];
    const load = (async () => {
      for (; isWriting; written++) await client.incr("counter").then(() => Bun.sleep(200));
    })();
    const asThief = `XDG_CONFIG_HOME=/nowhere proa get counter -e ${a.service} --cert stolen/root.crt`;
    try {
      await b.fails("proa cert rotate --overlap 1h", 0, "all earlier access tokens have ended");
      expect((await b.run("proa doctor")).stdout).toContain("the old CA stays trusted until");
      await a.restart();
      const repeated = await b.run("proa cert rotate --force");
      expect(repeated.stdout + repeated.stderr).toMatch(
        /^ok .* is trusted until .*changes the deadline.* --overlap 0/s,
      );
      // A client that knows only the old CA works during the overlap.
      await c.ok(asThief);
      await c.fails(asThief.replace("get counter", "token create"), 8, "may only use keys");
      const [ca, cert, key] = Object.values(filesOf(c, "root", "stolen")).map((path) => readFileSync(path));
      const open = connectTls({ host: "127.0.0.1", port: Number(b.service.split(":")[1]), ca, cert, key });
      await once(open, "secureConnect");
      const closed = new Promise((resolve) =>
        open
          .on("error", () => undefined)
          .resume()
          .on("close", resolve),
      );

      const { status, stdout, stderr } = await b.run("proa cert rotate --overlap 0");
      expect(status + stdout + stderr).toMatch(/^0.*the old CA has ended/s);
      await closed;
    } finally {
      isWriting = false;
      await load;
    }
    expect((await client.get("counter")).text).toBe(String(written));
    cpSync(filesOf(a, "root").ca, join(c.home, "new.crt"));
    await c.fails(asThief, 8, "but stolen/ca.crt contains proa");
    await c.ok("cat new.crt >> stolen/ca.crt");
    await c.fails(asThief, 8, "which this node does not trust");
    const withNewCa = `XDG_CONFIG_HOME=/nowhere proa get counter -e ${a.service} --ca new.crt`;
    await c.fails(`PROA_TOKEN=${accessToken} ${withNewCa}`, 8, "token");
    await c.ok(`${withNewCa} --user ada:secret`);
    await c.wipe();
    const joining = `--join ${a.service} --advertise ${c.at} --token`;
    expect(await c.refusal(`${joining} ${joinToken}`)).toMatch(/^8 .*not the CA/);
    const newKeys = (await a.ok(`cat ${pki}/*.key`)).split("\n");
    expect(newKeys.filter((line) => !line.startsWith("-") && oldKeys.includes(line))).toEqual([]);

    await b.restart(); // with the token of the old CA
    await b.rotate(3_600_000);
    await a.fails("proa cluster remove 2", 0, "until you run: proa cert rotate --endpoints");
    await b.kill();
    const exposed = await a.run("proa cert rotate --overlap 0");
    expect(exposed.stderr).toMatch(/join tokens have ended.*node 2 left during the rotation/s);
    expect(exposed.stderr).toContain("replace the new CA too: proa cert rotate --replace ");
    expect(exposed.status).toBe(7);
    await a.ok("proa cert rotate --overlap 0");
    await c.embed(`${joining} ${(await a.admin.createJoinToken()).token} --learner`, "context saved");
    expect((await c.connect().get("counter")).text).toBe(String(written));
  }),
);

test(
  "a plain rotation waits for a connection file, and only a command that names the new CA starts another one",
  withEmbeddedHosts(async (a, ci) => {
    await a.init();
    await a.ok("proa put k v && proa user add shop --role root --no-password");
    const get = `PROA_CONNECTION=${quoteWord(await a.ok("proa context export --for shop"))} proa get k`;
    const { fingerprint: old } = await a.admin.ca();
    const started = await a.run("proa cert rotate");
    expect(started.status + started.stdout).toMatch(/^0ok .* once its listed clients have renewed\n/);
    const { fingerprint } = await a.admin.ca();
    expect(started.stderr).not.toContain("--space");
    const revoke = / of shop: .*(proa cert revoke \w+)/.exec(started.stderr)?.[1] ?? "false";
    expect(await a.ok("proa doctor")).toContain("its rotation waits for the certificate");
    expect((await a.run("proa cert rotate")).stdout).toBe(started.stdout);
    await a.fails(`proa cert rotate --replace ${fingerprint}`, 6, "its own rotation has not ended");
    expect(await ci.ok(get)).toBe("v");

    await a.ok(revoke);
    await until("the old CA has ended", async () => (await a.admin.ca().catch(() => null))?.previous === null);
    expect(await a.ok(`proa cert rotate --replace ${old} --overlap 0`)).toContain("the old CA has ended");
    await a.fails("proa cert rotate --replace 00000000", 5, "the cluster does not trust it");
    const typed = "printf 'proa cert rotate; exit\\nn\\n' | script -qc 'exec sh -i' /dev/null";
    expect(await a.ok(typed)).toContain("This starts another rotation: the last rotation ended on");
    const repeated = await a.run("proa cert rotate --overlap 0 --yes");
    expect([repeated.status, (await a.admin.ca()).fingerprint]).toEqual([6, fingerprint]);

    const missed = `PROA_CONNECTION=${quoteWord(await a.ok("proa context export --for shop"))} proa get k`;
    expect(await a.ok(/proa cert rotate .*/.exec(repeated.stderr)?.[0] ?? "false")).toContain("the old CA has ended");
    expect((await ci.run(missed)).status).toBe(8);
  }),
);

test(
  "a rotation that ends the token of its own command is not reported as ended",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.admin.addUser({ name: "ada", password: "secret", roles: ["root"] });
    const { token } = await a.admin.signIn({ user: "ada", password: "secret" });
    const { status, stdout, stderr } = await a.run(`PROA_TOKEN=${token} proa cert rotate --overlap 1h`);
    expect(status + stdout + stderr).toMatch(
      /^0ok .* the old CA is trusted until.*has ended the token of this command/s,
    );
  }),
);

extendedTest(
  "a rotation waits for a node that is down, and a node that was left out returns with a copy of the CA",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    for (const host of [b, c]) await host.join(a);
    await c.kill();
    await a.fails("proa cert rotate --timeout 2s", 124, "and both CAs are still trusted");
    await c.restart("the old CA has ended");
    await c.connect().put("k", "v");

    const { fingerprint } = await a.admin.ca();
    await c.kill();
    expect((await a.run(`proa cert rotate --force --replace ${fingerprint}`)).stderr).toContain(
      "node 3 missed the rotation",
    );
    await c.restart("peer refused");
    await c.kill();
    await c.ok(`cp ${a.home}/${pki}/ca.crt ${a.home}/${pki}/ca.key ${pki}/`);
    await c.restart();
    await until("node 3 has confirmed", async () => (await a.admin.ca()).missed_by.length === 0);
    expect((await c.connect().get("k")).text).toBe("v");
  }),
);

extendedTest(
  "nodes whose CA is not valid yet still connect, and a rotation replaces it",
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    await b.join(a);
    await a.connect().put("k", "v");
    await Promise.all([a.kill(), b.kill()]);
    // The CA as version 0.2.0 would have made it under a clock that is a day ahead.
    const authority = { cert: await a.ok(`cat ${pki}/ca.crt`), key: await a.ok(`cat ${pki}/ca.key`) };
    const cert = await signAuthority(authority, authority.cert, {
      from: new Date(Date.now() + 86_400_000),
      until: new Date(2 ** 42),
    });
    for (const host of [a, b]) {
      writeFileSync(filesOf(host, "root").ca, cert);
      await host.restart("has signed it again");
    }
    await b.rotate();
    expect((await b.connect().get("k")).text).toBe("v");
  }),
);

test(
  "errors tell two CAs with the same name apart",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("proa cert ca && proa cert client root");
    for (const command of ["get k", "doctor"])
      await a.fails(`proa ${command} -e ${a.service} --ca tls/ca.crt`, 8, "contains a different CA with the same name");
    await a.fails(`proa get k -e ${a.service} --ca ${pki}/ca.crt --cert tls/root.crt`, 8, "the same name");
  }),
);

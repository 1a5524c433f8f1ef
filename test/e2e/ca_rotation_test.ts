/** Replacing the CA of a running cluster. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { connect } from "../../src/mod.ts";
import { type LocalHost, pki, withHosts } from "./host.ts";
import { nightlyTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { signAuthority } from "../../src/net/tls/issue.ts";

/** Returns the command that starts each host. */
async function startCluster(first: LocalHost, ...others: readonly LocalHost[]): Promise<(host: LocalHost) => string> {
  await first.start(`proa node start --init --advertise ${first.at}`);
  const token = await first.token();
  const command = (host: LocalHost): string =>
    `PROA_JOIN_TOKEN=${token} proa node start --join ${first.service} --advertise ${host.at}`;
  for (const host of others) await host.start(command(host), "is a voter");
  return (host) => (host === first ? "proa node start" : command(host));
}

function filesOf(host: LocalHost, name: "root" | "node", directory = pki): { ca: string; cert: string; key: string } {
  const path = (file: string): string => join(host.home, directory, file);
  return { ca: path("ca.crt"), cert: path(`${name}.crt`), key: path(`${name}.key`) };
}

test(
  "a rotation outlasts a crash of the leader, loses no write, and locks out a removed host",
  withHosts(async (a, b, c) => {
    const commandOf = await startCluster(a, b, c);
    await a.ok("echo secret | proa user add ada --role root");
    const accessToken = await a.ok("proa auth token --user ada:secret");
    const joinToken = await a.ok("proa token create");
    await c.ok(`proa cert client root --ca ${pki}/ca.crt --ca-key ${pki}/ca.key --dir stolen`);
    expect((await a.run("proa cluster remove 3")).stderr).toContain("until you run: proa cert rotate");
    await c.kill();
    const oldKeys = await a.ok(`cat ${pki}/*.key`);

    const client = connect({ endpoints: [a.service, b.service], tls: filesOf(b, "root"), timeoutMs: 30_000 });
    let [written, isWriting] = [0, true];
    const load = (async () => {
      for (; isWriting; written++) await client.incr("counter").then(() => Bun.sleep(25)); // at most 40 per second
    })();
    try {
      expect(await b.ok("proa cert rotate --overlap 1h 2>&1")).toContain("access tokens end with the old CA");
      expect((await b.run("proa doctor")).stdout).toContain("the old CA stays trusted until");
      await a.kill();
      await a.start(commandOf(a));
      // A client that knows only the old CA works during the overlap.
      const asThief = `XDG_CONFIG_HOME=/nowhere proa get counter -e ${a.service} --cert stolen/root.crt`;
      await c.ok(asThief);
      const [ca, cert, key] = Object.values(filesOf(c, "root", "stolen")).map((path) => readFileSync(path));
      const open = connectTls({ host: "127.0.0.1", port: Number(b.service.split(":")[1]), ca, cert, key });
      await once(open, "secureConnect");
      const closed = new Promise((resolve) =>
        open
          .on("error", () => undefined)
          .resume()
          .on("close", resolve),
      );

      expect(await b.ok("proa cert rotate 2>&1")).toMatch(
        /the old CA has ended.*access tokens have ended.*sign in again/s,
      );
      await closed;
      cpSync(filesOf(a, "root").ca, join(c.home, "new.crt"));
      await c.fails(asThief, 8, "but stolen/ca.crt contains proa");
      await c.fails(`cat new.crt >> stolen/ca.crt && ${asThief}`, 8, "which this node does not trust");
      const withNewCa = `XDG_CONFIG_HOME=/nowhere proa get counter -e ${a.service} --ca new.crt`;
      await c.fails(`PROA_TOKEN=${accessToken} ${withNewCa}`, 8, "token");
      await c.ok(`${withNewCa} --user ada:secret`);
      await c.wipe();
      await c.fails(
        `PROA_JOIN_TOKEN=${joinToken} proa node start --join ${a.service} --advertise ${c.at}`,
        8,
        "not the CA",
      );
    } finally {
      isWriting = false;
      await load.finally(() => client.close());
    }
    expect(await a.ok("proa get counter")).toBe(String(written));
    const newKeys = (await a.ok(`cat ${pki}/*.key`)).split("\n");
    expect(newKeys.filter((line) => !line.startsWith("-") && oldKeys.includes(line))).toEqual([]);

    await b.kill();
    await b.start(commandOf(b)); // with the token of the old CA
    await c.start(
      `PROA_JOIN_TOKEN=${await b.ok("proa token create")} proa node start --join ${a.service} --advertise ${c.at}`,
      "is a voter",
    );
    await c.ok("proa cert rotate --overlap 1h && proa get counter");
    const exposed = await b.run("proa cluster remove 4 && proa cert rotate");
    expect(exposed.stderr).toMatch(/access tokens have ended.*node 4 left during the rotation/s);
    expect(exposed.status).toBe(7);
    await b.ok("proa cert rotate");
  }),
);

nightlyTest(
  "a rotation waits for a node that is down, and a node that was left out returns with a copy of the CA",
  withHosts(async (a, b, c) => {
    const commandOf = await startCluster(a, b, c);
    await c.kill();
    await a.fails("proa cert rotate --timeout 4s", 124, "and both CAs are still trusted");
    await c.start(commandOf(c), "the old CA has ended");
    await c.ok("proa put k v");

    await c.kill();
    expect((await a.run("proa cert rotate --force")).stderr).toContain("node 3 missed the rotation");
    await c.start(commandOf(c), "peer refused");
    await c.kill();
    await c.ok(`cp ${a.home}/${pki}/ca.crt ${a.home}/${pki}/ca.key ${pki}/`);
    await c.start(commandOf(c));
    await until("node 3 has confirmed", async () => !(await a.run("proa doctor")).stdout.includes("old CA"));
    expect(await c.ok(`proa get k -e ${c.service}`)).toBe("v");
  }),
);

nightlyTest(
  "nodes whose CA is not valid yet still connect, and a rotation replaces it",
  withHosts(async (a, b) => {
    const commandOf = await startCluster(a, b);
    await a.ok("proa put k v");
    await Promise.all([a.kill(), b.kill()]);
    // The CA as version 0.2.0 would have made it under a clock that is a day ahead.
    const authority = { cert: await a.ok(`cat ${pki}/ca.crt`), key: await a.ok(`cat ${pki}/ca.key`) };
    const cert = await signAuthority(authority, authority.cert, {
      from: new Date(Date.now() + 86_400_000),
      until: new Date(2 ** 42),
    });
    for (const host of [a, b]) {
      writeFileSync(filesOf(host, "root").ca, cert);
      await host.start(commandOf(host), "has signed it again");
    }
    expect(await b.ok("proa wait ready -q && proa cert rotate -q && proa get k")).toBe("v");
  }),
);

test(
  "errors tell two CAs with the same name apart",
  withHosts(async (a) => {
    await startCluster(a);
    await a.ok("proa cert ca && proa cert client root");
    for (const command of ["get k", "doctor"])
      await a.fails(`proa ${command} -e ${a.service} --ca tls/ca.crt`, 8, "contains a different CA with the same name");
    await a.fails(`proa get k -e ${a.service} --ca ${pki}/ca.crt --cert tls/root.crt`, 8, "the same name");
  }),
);

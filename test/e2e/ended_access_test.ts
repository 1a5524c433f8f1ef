/** The commands that remove users, spaces and hosts, with real TLS. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../helpers/until.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";
import { pki } from "./host.ts";

const ofRemovedUser = 'revoked with the removal of the user "sam"';

test(
  "a removed user or space leaves nothing to a successor of its name",
  withEmbeddedHosts(async (a) => {
    await a.init();
    const sign = (dir: string): string => `proa cert client sam --dir ${dir} --ca ${pki}/ca.crt --ca-key ${pki}/ca.key`;
    const get = (dir: string): string => `proa get k --cert ${dir}/sam.crt --key ${dir}/sam.key`;
    const addSam = "proa user add sam --role app --no-password";
    await a.ok(`proa put k v && proa role add app && proa role grant app read k && ${addSam} && ${sign("old")}`);
    await a.fails("proa user passwd sam:word --cert old/sam.crt --key old/sam.key", 8, "only the role root");
    const watch = a.run("proa watch k --from 1 --cert old/sam.crt --key old/sam.key >watch.out");
    const out = join(a.home, "watch.out");
    await until("the watch runs", () => existsSync(out) && readFileSync(out, "utf8").includes("v"));

    await a.ok(`proa user rm sam --yes && ${sign("new")} && ${addSam}`);
    expect(await watch).toMatchObject({ status: 8, stderr: expect.stringContaining(ofRemovedUser) });
    await a.fails(get("old"), 8, ofRemovedUser);
    expect(await a.ok(get("new"))).toBe("v");

    await a.ok("proa space create team && proa role grant app read k --space team");
    expect((await a.run("proa space rm team --yes")).stderr).toContain("lost their permissions in team: app\n");

    await a.ok(`cp -r ${pki} copy && proa auth disable`);
    await a.fails(get("old"), 8, ofRemovedUser);
    await a.ok("proa user rm root --yes");
    await until("the host has a new certificate", async () => (await a.run("proa get k")).status === 0);
    await a.fails("proa get k --cert copy/root.crt --key copy/root.key", 8, "revoked");
  }),
);

test(
  "a host that removes itself loses root, also in a restored backup",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    await b.join(a);
    await c.join(a, "--learner");
    await a.ok("proa put k v");
    await until("all hosts are listed", async () => (await a.admin.certificates()).certificates.length === 3);
    const removeItself = async (host: typeof a, id: number, via: typeof a): Promise<void> => {
      const { status, stderr } = await host.run(`proa cluster remove ${id} --yes -e ${via.service}`);
      expect({ status, stderr }).toEqual({ status: 0, stderr: expect.stringContaining("has ended with its host") });
      await host.fails(`proa put k w -e ${b.service}`, 8, "revoked");
    };
    await removeItself(c, 3, a);
    await removeItself(a, 1, a);
    const revoked = async () => (await b.admin.certificates()).certificates.filter((one) => one.revoked_at !== null);
    await until("the next leader has revoked the certificate", async () => (await revoked()).length === 2);

    await b.ok("proa backup save saved");
    await Promise.all([a.kill(), b.kill(), c.kill()]);
    await b.ok("proa backup restore saved --data restored");
    await b.init("--existing --data ~/restored");
    await a.fails(`proa get k -e ${b.service}`, 8, "revoked");
  }),
);

test(
  "a recovery ends root on the lost host, and the survivor's earlier certificate ends with the survivor",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    await b.join(a, "--learner");
    await until("both hosts are listed", async () => (await a.admin.certificates()).certificates.length === 2);
    await Promise.all([a.kill(), b.kill()]);
    await a.ok(`cp -r ${pki} copy && proa node recover --yes`);
    await a.embed("--existing");
    const earlier = "--cert copy/root.crt --key copy/root.key";
    await a.ok(`proa put k v && proa get k ${earlier}`);
    await b.fails(`proa get k -e ${a.service}`, 8, "revoked");

    const { token } = await a.admin.createJoinToken({});
    await c.embed(`--join ${a.service} --token ${token} --advertise ${c.at}`, "is a voter");
    await c.ok("proa cluster remove 1 --yes");
    await a.fails(`proa put k w -e ${c.service} ${earlier}`, 8, "revoked");
  }),
);

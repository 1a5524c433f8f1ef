/** Certificates that `proa context export` has the cluster issue, and how `proa cert ls` and `cert revoke` treat them. */
import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type EmbeddedHost, staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { pki } from "./host.ts";

function fileOn(host: EmbeddedHost, name: string): { name: string; ca: string; cert: string; key: string } {
  return JSON.parse(readFileSync(join(host.home, name), "utf8"));
}

async function validUsers({ admin }: EmbeddedHost): Promise<readonly unknown[]> {
  const { certificates } = await admin.certificates();
  return certificates.filter(({ node, revoked_at }) => node === null && revoked_at === null).map(({ name }) => name);
}

test(
  "root issues a certificate from any machine, and a refused export leaves none",
  withEmbeddedHosts(async (a, laptop, shop) => {
    await a.init();
    await a.admin.addUser({ name: "shop", password: null });
    await a.admin.addUser({ name: "ada", password: "secret", roles: ["root"] });
    await a.ok("proa context export root.json --lifetime 10m && proa context export ada.json --for ada");
    const { cert, key } = fileOn(a, "root.json");
    expect(key).not.toBe(await a.ok(`cat ${pki}/root.key`).then((text) => `${text}\n`));
    expect(Date.parse(new X509Certificate(cert).validTo) - Date.now()).toBeWithin(0, 601_000);

    await laptop.ok(`proa context import ${a.home}/ada.json && proa context export copy.json`);
    expect(fileOn(laptop, "copy.json").key).toBe(fileOn(a, "ada.json").key);
    await laptop.fails("proa context export --lifetime 1h", 2, "require --for");
    await laptop.fails("proa context export --for shop --lifetime 1h --days 1", 2, "mutually exclusive");
    await laptop.fails("proa context export copy.json --for shop", 6, "already exists");
    await laptop.fails("proa context export missing/shop.json --for shop", 9, "ENOENT");
    const closed = "mkfifo pipe; exec 3<>pipe 4>pipe 3<&-; proa context export --for shop >&4";
    await laptop.fails(closed, 9, "closed the pipe");
    await a.fails(`proa context export wrong.json --for shop --ca-key ${pki}/root.key`, 8, "matches no certificate");
    expect(await validUsers(a)).toEqual(["root", "ada"]);

    await laptop.ok("proa context export shop.json --for shop");
    expect(fileOn(laptop, "shop.json").name).toBe("shop@proa");
    await shop.ok(`cp ${a.home}/${pki}/ca.crt .`);
    const direct = `-e ${a.service} --ca ca.crt`;
    const token = await a.ok("proa auth token --user ada:secret");
    for (const line of [
      `proa context export own.json --for shop ${direct} --user ada:secret`,
      `PROA_TOKEN=${token} proa context export own.json --replace --for shop ${direct}`,
      `PROA_CONNECTION=${btoa(JSON.stringify(fileOn(a, "root.json")))} proa context export own.json --replace --for shop`,
    ])
      await shop.ok(line);
    expect(await shop.ok("proa context import own.json && proa whoami")).toContain("this is shop");
    await shop.fails("proa context export more.json --for shop", 8, "does not have the role root");
    expect(await validUsers(a)).toEqual(["root", "ada", "shop", "shop", "shop", "shop"]);
  }),
);

test(
  "the list names the holders of the old CA, and an old number or file revokes the renewal",
  withEmbeddedHosts(async (a, one, two) => {
    await a.init();
    for (const name of ["shop", "ci", "guest", "late"]) await a.admin.addUser({ name, password: null });
    await a.ok("proa context export shop.json --for shop && proa context export ci.json --for ci");
    await a.ok("proa context export guest.json --for guest --no-renew");
    for (const machine of [one, two]) await machine.ok(`proa context import ${a.home}/shop.json && proa whoami`);
    const rowsOf = (list: string): Record<string, string> =>
      Object.fromEntries(
        list
          .split("\n")
          .map((row) => row.split(/ {2,}/))
          .map((cells) => [cells[1], cells.slice(4).join("|")]),
      );
    const rows = async (): Promise<Record<string, string>> => rowsOf(await a.ok("proa cert ls"));
    expect(await rows()).toMatchObject({
      root: "valid|by node|-",
      shop: expect.stringMatching(/^valid\|automatic\|\S+, \S+$/),
      ci: "valid|not seen|-",
      guest: "valid|never|-",
    });

    await a.ok("proa cert rotate --yes && proa context export late.json --for late");
    expect(fileOn(a, "late.json").ca.match(/BEGIN CERTIFICATE/g)).toHaveLength(2);
    await one.ok("proa whoami");
    const { stdout, stderr } = await a.run("proa cert ls");
    expect(rowsOf(stdout)).toMatchObject({
      shop: expect.stringMatching(/^holds old CA\|automatic\|\S+ \(old CA\), \S+$/),
      ci: "holds old CA|not seen|-",
      guest: "holds old CA|never|-",
      late: "valid|not seen|-",
    });
    expect(stderr.trim().split("\n")).toHaveLength(1);
    expect(JSON.parse(await a.ok("proa cert ls --json")).held_by).toHaveLength(3);

    await a.ok(`proa cert revoke ${new X509Certificate(fileOn(a, "shop.json").cert).serialNumber} --yes`);
    for (const machine of [one, two]) await machine.fails("proa whoami", 8, "was revoked");
    await two.ok(`proa context import ${a.home}/ci.json && proa whoami`);
    await a.ok("proa cert revoke ci.json --yes");
    await two.fails("proa whoami", 8, "was revoked");
    expect(await rows()).toMatchObject({ shop: "revoked|-|-", ci: "revoked|-|-" });
  }),
);

test(
  "with the operator's CA, an export signs with the local key, or names a user who has a password",
  withEmbeddedHosts(async (a) => {
    await a.ok("proa cert ca && proa cert node 127.0.0.1 --name node && proa cert client root");
    await a.embed(`${staticFlags(a)} --cert ~/tls/node.crt`);
    await a.ok(`proa context add own -e ${a.service} --ca tls/ca.crt --cert tls/root.crt`);
    await a.admin.addUser({ name: "ada", password: null });
    expect(await a.ok("proa context export ada.json --for ada --lifetime 5m")).toContain("(not renewable)");
    expect(Date.parse(new X509Certificate(fileOn(a, "ada.json").cert).validTo) - Date.now()).toBeWithin(0, 301_000);

    await a.ok("mv tls/ca.key away.key");
    await a.fails("proa context export --for ada", 2, "proa user passwd ada");
    await a.ok("proa context export second.json --for ada --ca-key away.key --no-renew");
    await a.admin.changeUser("ada", { password: "secret" });
    await a.fails("proa context export --for ada --no-renew", 2, "--ca-key");
    await a.ok("proa context export named.json --for ada");
    expect(Object.keys(fileOn(a, "named.json")).slice(5)).toEqual(["user", "ca"]);
    expect(await validUsers(a)).toEqual(["ada", "ada"]);
  }),
);

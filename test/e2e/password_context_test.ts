/** A context with only a password, which a rotation of the CA does not wait for. */
import { expect, test } from "bun:test";
import { withEmbeddedHosts } from "./embedded_host.ts";

test(
  "root exports a context without a certificate, and the hint after a rotation keeps it so",
  withEmbeddedHosts(async (a, laptop) => {
    await a.init();
    await a.admin.addUser({ name: "ada", password: "secret" });
    await a.admin.addUser({ name: "shop", password: null });
    await a.fails("proa context export --no-certificate", 2, "requires --for");
    await a.fails("proa context export --for ada --no-certificate --lifetime 1h", 2, "excludes the options");
    await a.fails("proa context export --for shop --no-certificate", 2, "shop has no password");
    const exportLine = "proa context export ada.json --for ada --no-certificate";
    await a.ok(exportLine);
    expect(await a.ok("cat ada.json")).not.toContain("PRIVATE KEY");
    await laptop.ok(`proa context import ${a.home}/ada.json`);

    await a.rotate();
    await laptop.fails("PROA_PASSWORD=secret proa whoami", 8, exportLine);
    await a.ok(`${exportLine} --replace`);
    await laptop.ok(`proa context import ${a.home}/ada.json --replace`);
    expect(await laptop.ok("PROA_PASSWORD=secret proa whoami")).toContain("this is ada");
  }),
);

test(
  "an export without a certificate fails if the nodes require one",
  withEmbeddedHosts(async (a) => {
    await a.init("--client-certs required");
    await a.admin.addUser({ name: "ada", password: "secret" });
    await a.fails("proa context export --for ada --no-certificate", 2, "the nodes require a client certificate");
  }),
);

test(
  "a rotation requires an overlap if a user has a password, and a context with that password follows the CA",
  withEmbeddedHosts(async (a, laptop) => {
    await a.init();
    await a.admin.addUser({ name: "ada", password: "secret" });
    await a.ok("proa context export ada.json --for ada --no-certificate");
    await laptop.ok(`proa context import ${a.home}/ada.json`);
    const { status, stderr } = await a.run("proa cert rotate");
    expect([status, stderr]).toEqual([2, expect.stringContaining("the password of ada")]);

    await a.ok(/proa cert rotate .*/.exec(stderr)?.[0] ?? "false");
    await laptop.ok("PROA_PASSWORD=secret proa whoami");
    await a.ok("proa cert rotate --overlap 0");
    expect(await laptop.ok("PROA_PASSWORD=secret proa whoami")).toContain("this is ada");
  }),
);

/** A context with only a password, which a rotation of the CA does not wait for. */
import { expect, test } from "bun:test";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";
import { Terminal } from "./local_demo.ts";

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

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(
  `the question before a rotation warns of clients with a password${leftOut(noTerminal)}`,
  withEmbeddedHosts(async (a) => {
    const question = async (): Promise<string> => {
      const terminal = new Terminal({ environment: a.options.env }, "cert rotate");
      await until("the question", () => terminal.output.includes("[y/N]"));
      await terminal.type("n\r");
      expect(await terminal.ended).toBe(2);
      return terminal.output;
    };
    await a.init();
    expect(await question()).not.toContain("only a password");
    await a.admin.addUser({ name: "ada", password: "secret" });
    expect(await question()).toContain("The user ada has a password. A client with only a password is not waited for");
  }),
);

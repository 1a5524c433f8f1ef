/** A certificate is replaced only by one of its own kind. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { withEmbeddedHosts } from "../e2e/embedded_host.ts";

test(
  "cert client and cert node renew their own files, and keep those of the other kind",
  withEmbeddedHosts(async (a) => {
    const issue = "proa cert node db1 && proa cert client ada";
    const files = () =>
      ["db1.crt", "db1.key", "ada.crt", "ada.key"].map((name) => readFileSync(join(a.home, "tls", name)));
    await a.ok(`proa cert ca && ${issue}`);
    const before = files();
    await a.fails("proa cert client db1", 2, "it is the certificate of a node");
    await a.fails("proa cert node ada", 2, "it is the certificate of a client");
    expect(files()).toEqual(before);
    await a.ok(issue);
  }),
);

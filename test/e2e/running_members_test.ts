/** Commands that must tell a member that runs from one that is down, although the member does not give its status. */
import { expect, test } from "bun:test";
import { dirname } from "node:path";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { pki } from "./host.ts";

const data = dirname(pki);

test(
  "a recovery refuses beside a quorum, unless it is of a copy of a running node",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    for (const host of [b, c]) await host.join(a);
    await a.kill();
    await a.fails("proa node recover --yes", 6, "still has a quorum, and nodes 2 and 3 respond");
    await a.ok(`cp -a ${data} copy`);
    await a.restart();
    await a.ok("proa node recover --data copy --yes");
    await Promise.all([a.kill(), b.kill()]);
    await c.restart();
    await a.ok("proa node recover --yes");
  }),
);

test(
  "a recovery ignores an unrelated cluster with the same id at the old addresses",
  withEmbeddedHosts(async (a, b) => {
    const start = (host: typeof a, flags = ""): Promise<void> =>
      host.embed(`${staticFlags(host, [a, b])} --learners 2 ${flags}`);
    await Promise.all([start(a), start(b)]);
    await b.ok(`proa put k v -e ${a.service} && proa get k -e ${b.service}`);
    await b.kill();
    await b.fails("proa node recover --data data --yes", 6, "node 1 responds");
    await a.wipe();
    await start(a);
    await a.ok(`proa put k v -e ${a.service}`);
    await b.ok("proa node recover --data data --yes");
  }),
);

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

test(
  "the status and the doctor pass on why a node does not give its status",
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    await b.join(a);
    await a.ok("proa context export old.json");
    await a.rotate(3_600_000);
    await b.kill();
    await a.restart();
    for (const command of ["cluster status", "doctor"]) {
      const { stdout, stderr } = await a.run(`PROA_CONNECTION="$(cat old.json)" proa ${command}`);
      expect(stdout + stderr).toMatch(/no node gives its status.* CA/);
    }
  }),
);

test(
  "a repair names the CA that keeps it from the members, and a removed host is told of its removal",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    await b.join(a, "--learner");
    await b.kill();
    await b.ok(`cp -a ${data} copy`);
    await b.restart();
    await a.rotate();
    await c.fails(`proa node repair --data ${b.home}/copy`, 3, "copy pki/ca.crt and pki/ca.key from a member");
    await a.ok("proa cluster remove 2");
    await b.logs("has left the cluster");
    await b.fails("proa cluster status", 8, "removal of node 2");
  }),
);

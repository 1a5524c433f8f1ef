/** The membership commands against real nodes. test/protocols/rest/members_test.ts covers the changes that are rejected. */
import { expect, test } from "bun:test";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";

test(
  "a cluster promotes an observer, adds a node and removes its founders, which cannot return",
  withEmbeddedHosts(async (a, b, c) => {
    await Promise.all([a, b].map((host) => host.embed(`${staticFlags(host, [a, b])} --learners 2`)));
    a.options.env["PROA_ENDPOINTS"] = `${a.service},${b.service},${c.service}`;
    await a.connect().put("k", "v");
    expect((await b.connect().get("k")).text).toBe("v");
    expect(await a.ok("proa cluster members")).toMatch(/^1 +voter .* leader\n2 +learner /m);
    expect(await a.ok("proa cluster promote 2")).toBe(
      "node 2 votes   voters 1 → 1,2   quorum 1/1 → 2/2   learners 2 → none",
    );

    const added = a.ok(`proa cluster add 3 ${c.peer} ${c.service}`);
    await until("node 3 is known", async () => (await a.admin.members()).learners.includes(3));
    const early = await a.run("proa cluster promote 3 --timeout 2s");
    expect([early.status, early.stderr]).toEqual([3, expect.stringMatching(/node 3 must be a .*\nhint: .*--join/)]);
    await c.embed(`--id 3 --join ${a.service} --data ~/data`);
    expect(await added).toBe("node 3 votes   voters 1,2 → 1,2,3   quorum 2/2 → 2/3   learners 3 → none");

    expect(await a.run("proa cluster set-voters 3")).toEqual({
      status: 0,
      stdout: expect.stringMatching(/voters 1,2,3 → 3 .* nodes 1 and 2 removed permanently\n$/),
      stderr: "",
    });
    await a.logs(/has left the cluster permanently.*advice="stop it and delete its directory"/);
    await a.restart(); // with its old list and directory
    await until("node 1 knows of its removal", async () => (await a.admin.status()).removed);
    await a.fails(`proa put k w -e ${a.service}`, 2, `has left the cluster permanently)\nhint: ask ${c.service}\n`);
    await a.fails(`proa cluster add 1 ${a.peer} -e ${c.service}`, 2, "\nhint: use an id that was never used");
    expect(await b.refusal(`--id 2 --join ${c.service} --data ~/new`)).toMatch(
      /^9 .*Cannot join as node 2: that node has left .*\nhint: .*proa cluster add NEW_ID host:port --cluster-id \w{6}\n/,
    );
    expect((await c.connect().get("k")).text).toBe("v");
    expect((await c.run(`proa doctor -e ${c.service}`)).stdout).toMatch(/proa cluster add .*4 HOST:PORT/);
  }),
);

test(
  "a node that was down while the current leader was added finds that leader",
  withEmbeddedHosts(async (a, b, c) => {
    await Promise.all([a, b].map((host) => host.embed(`${staticFlags(host, [a, b])} --learners 2`)));
    await b.connect().get("k");
    await b.kill();
    await a.admin.addLearner({ id: 3, replicate: c.peer, service: c.service });
    await c.embed(`--id 3 --join ${a.service} --data ~/data`);
    await a.admin.promote(3);
    await a.admin.transferLeadership(3);
    await a.connect().put("k", "v");
    await b.restart();
    expect((await b.connect().get("k")).text).toBe("v");
  }),
);

/** The commands for spaces against real nodes, and the spaces of a restored or recovered node. */
import { expect, test } from "bun:test";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";

test(
  "a full backup restores all spaces on each node, and a recovery keeps them",
  withEmbeddedHosts(async (a, b) => {
    await Promise.all([a, b].map((host) => host.embed(staticFlags(host, [a, b]))));
    a.options.env["PROA_ENDPOINTS"] = a.service;
    for (const space of ["a", "b"]) {
      await a.admin.createSpace({ name: space });
      for (const value of ["1", "2"]) await a.connect({ space }).put("k", space + value);
    }
    await a.ok("proa backup save --all backup");
    await Promise.all([a.kill(), b.kill()]);
    expect(JSON.parse(await a.ok("proa log show data --space b --json")).group).toBe(2);
    expect(await a.ok("proa log diff data ../b/data --space b")).toContain("same from 1 to ");
    expect((await a.run("proa log show data --space c")).stderr).toContain("the node knew the spaces default, a, b");

    for (const host of [a, b])
      await host.ok(`rm -r data; proa backup restore ../a/backup ${staticFlags(host, [a, b])}`);
    await Promise.all([a.restart(), b.restart()]);
    expect(await a.ok("proa kv history --space a k | cut -f 1-3")).toBe("3\tput\ta2\n2\tput\ta1");
    expect((await b.connect({ space: "b" }).put("k", "b3")).revision).toBeGreaterThan(1e15);
    expect(await b.connect().get("k")).toBeNull();

    await Promise.all([a.kill(), b.kill()]);
    await a.ok("proa node recover --data data --yes");
    await a.restart();
    expect((await a.connect({ space: "a" }).get("k")).text).toBe("a2");
  }),
);

test(
  "the crash of a host ends the streams that are relayed from it, and a space that waits for it is shown as moving",
  withEmbeddedHosts(async (a, b, c) => {
    const flags = staticFlags(c, [a, b, c]);
    await Promise.all([
      c.start(`proa node start ${flags}`),
      ...[a, b].map((host) => host.embed(staticFlags(host, [a, b, c]))),
    ]);
    a.options.env["PROA_ENDPOINTS"] = a.service;
    await a.admin.createSpace({ name: "alone", voters: [3] });
    await a.admin.createSpace({ name: "team", voters: [1] });
    const streams = await Promise.all(
      ["watch", "events"].map((path) => fetch(`http://${a.service}/v1/spaces/alone/${path}`)),
    );
    expect(streams.map(({ status }) => status)).toEqual([200, 200]);
    const ends = Promise.allSettled(streams.map((response) => response.text()));
    await c.kill();
    expect((await ends).map(({ status }) => status)).toEqual(["rejected", "rejected"]);
    await a.connect().put("k", "v");

    await a.fails("proa space set team --voters all --timeout 5s", 4, "has not moved");
    expect(await a.ok("proa space set team --voters all --no-wait")).toContain(" → 1,2,3 ");
    expect(await a.ok("proa space show team")).toMatch(/^voters +[\d,]+ → 1,2,3, as the cluster$/m);
    expect(await a.ok("proa space ls --timeout 5s")).toMatch(/^team\s.* → 1,2,3\s/m);
    await c.embed(flags);
    await until("the end of the move", async () => (await a.admin.space("team")).voters.length === 3);
    expect(await a.ok("proa space show team")).toContain("voters    1,2,3, as the cluster");
  }),
);

test(
  "a learner that lost its disk returns to the spaces that listed it as a voter",
  withEmbeddedHosts(async (a, b, c) => {
    await a.embed(`--init --advertise ${a.at}`);
    for (const host of [b, c]) await host.join(a, "--learner");
    await a.admin.createSpace({ name: "placed", voters: [1, 2, 3] });
    await a.connect({ space: "placed" }).put("k", "v");
    await c.wipe();
    await c.join(a, "--learner");
    await until("the new node votes", async () => (await a.admin.space("placed")).voters.join() === "1,2,4");
    expect(await a.admin.members()).toMatchObject({ voters: [1], learners: [2, 4] });
  }),
);

/** A spare replaces a lost host of a secure cluster. test/server/spares_test.ts has the other cases, in virtual time. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { freePorts } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { EmbeddedHost, withEmbeddedHosts } from "./embedded_host.ts";

const reason = missing(["script"]);

test.skipIf(reason !== null)(
  `three voters and a spare survive the loss of two hosts, one after the other${leftOut(reason)}`,
  withEmbeddedHosts(async (a, b, c) => {
    const [peer, service] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const spare = new EmbeddedHost(join(a.home, "../spare"), peer, service);
    await using _spare = { [Symbol.asyncDispose]: () => spare.kill() };
    const heartbeat = "--heartbeat 300ms";
    await a.start(`proa node start ${heartbeat} --init --advertise ${a.at}`);
    for (const host of [b, c]) await host.join(a, heartbeat);
    await spare.join(a, `${heartbeat} --learner`);
    await c.admin.createSpace({ name: "following" });
    await c.admin.createSpace({ name: "placed", voters: [1, 2, 3] });
    await c.connect({ space: "placed" }).put("before", "kept");
    await c.fails("proa cluster set replace_voter_after=5s --space placed", 2, "applies to the whole cluster");
    await c.fails("proa cluster set replace_voter_after=1s", 2, "from 5s to 30d, or none");
    expect(await c.ok("proa cluster set replace_voter_after=5s")).toContain("replace_voter_after=5s");
    expect(await c.ok("script -qc 'proa cluster status' /dev/null")).toMatch(/^4 +learner /m);
    await until("the spare is ready", async () => {
      const { stdout, stderr } = await c.run("proa cluster status --check");
      return /^4\s+follower\s/m.test(stdout) && stderr === "note: node 4 is a spare\n";
    });

    await a.wipe();
    await until("the spare votes in every space", () =>
      /node 1 has been silent for .*: the spare, node 4, takes its place/.test(b.log + c.log),
    );
    expect(await c.ok("proa cluster events --kinds voter-replaced")).toContain("replaces node 1");

    await b.wipe();
    for (const space of ["default", "following", "placed"]) await spare.connect({ space }).put("after", space);
    expect(await spare.ok("proa get before --space placed")).toBe("kept");
  }),
);

/** A spare replaces a lost host of a secure cluster. test/server/spares_test.ts has the other cases, in virtual time. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { freePorts } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { Host, pki, withHosts } from "./host.ts";

const reason = missing(["script"]);

test.skipIf(reason !== null)(
  `three voters and a spare survive the loss of two hosts, one after the other${leftOut(reason)}`,
  withHosts(async (a, b, c) => {
    const [peer, service] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const spare = new Host(join(a.home, "../spare"));
    await using _spare = { [Symbol.asyncDispose]: () => spare.kill() };
    const start = "proa node start --heartbeat 300ms";
    await a.start(`${start} --init --advertise ${a.at}`);
    const joining = `PROA_JOIN_TOKEN=${await a.token()} ${start} --join ${a.service} --advertise`;
    for (const host of [b, c]) await host.start(`${joining} ${host.at}`, "is a voter");
    await spare.start(`${joining} ${peer},${service} --learner`);
    const [ca, cert, key] = ["ca.crt", "root.crt", "root.key"].map((name) => join(c.home, pki, name));
    const clientOf = (space: string, endpoint = c.service) =>
      connect({ endpoints: [endpoint], space, tls: { ca, cert, key }, timeoutMs: 30_000 });
    await using client = clientOf("default");
    await client.admin.createSpace({ name: "following" });
    await client.admin.createSpace({ name: "placed", voters: [1, 2, 3] });
    await using placed = clientOf("placed");
    await placed.put("before", "kept");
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
    for (const space of ["default", "following", "placed"]) {
      await using onSpare = clientOf(space, service);
      await onSpare.put("after", space);
    }
    expect(await spare.ok("proa get before --space placed")).toBe("kept");
  }),
);

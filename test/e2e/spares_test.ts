/** A spare replaces a lost host of a secure cluster. test/server/spares_test.ts has the other cases, in virtual time. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { Host } from "./host.ts";

const reason = missing(["script"]);
const spaces = ["default", "following", "placed"];

test.skipIf(reason !== null)(
  `three voters and a spare survive the loss of two hosts, one after the other${leftOut(reason)}`,
  () =>
    inTempDirectory(async (directory) => {
      const addresses = (await freePorts(8)).map((port) => `127.0.0.1:${port}`);
      const hosts = ["a", "b", "c", "d"].map((name) => new Host(join(directory, name)));
      const [a, b, c, spare] = hosts;
      const start = (host: Host): string =>
        `proa node start --advertise ${addresses
          .slice(2 * hosts.indexOf(host))
          .slice(0, 2)
          .join()}`;
      try {
        await a.start(`${start(a)} --init`);
        const token = await a.token();
        const joining = (host: Host): string => `PROA_JOIN_TOKEN=${token} ${start(host)} --join ${addresses[1]}`;
        for (const host of [b, c]) await host.start(joining(host), "is a voter");
        await spare.start(`${joining(spare)} --learner`);
        await c.ok("proa space create following && proa space create placed --voters 1,2,3");
        await c.ok("proa user add ada:secret --role root");
        for (const space of spaces) await c.ok(`proa put before ${space} --space ${space}`);
        await c.fails("proa cluster set replace_voter_after=5s --space placed", 2, "applies to the whole cluster");
        await c.fails("proa cluster set replace_voter_after=1s", 2, "from 5s to 30d, or none");
        expect(await c.ok("proa cluster set replace_voter_after=5s")).toContain("replace_voter_after=5s");
        expect(await c.ok("script -qc 'proa cluster status' /dev/null")).toMatch(/^4 +learner /m);
        expect(await c.ok("proa cluster status")).toMatch(/^4\s+follower\s/m);
        await until(async () => (await c.run("proa cluster status --check")).stderr === "note: node 4 is a spare\n");

        await a.wipe();
        await until("the spare votes in every space", () =>
          /node 1 has been silent for .*: the spare, node 4, takes its place/.test(b.log + c.log),
        );
        expect(await c.ok("proa cluster events --kinds voter-replaced")).toContain("replaces node 1");

        await b.wipe();
        for (const space of spaces) {
          await c.ok(`proa put after ${space} --space ${space} --user ada:secret`);
          expect(await spare.ok(`proa get before --space ${space} && proa get after --space ${space}`)).toMatch(
            new RegExp(`^${space}\\s*${space}$`),
          );
        }
      } finally {
        await Promise.all(hosts.map((host) => host.kill()));
      }
    }),
);

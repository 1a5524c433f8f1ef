/** A rotation of the CA in a cluster with a member of version 0.4.0. */
import { expect, test } from "bun:test";
import { pki, withHosts } from "../e2e/host.ts";
import { release040, obstacleToReleasedBuilds, releasedBinary } from "../helpers/released_build.ts";

const mixedTest = test.skipIf(obstacleToReleasedBuilds() !== null);

mixedTest(
  "the old CA ends only while an older member runs",
  withHosts(async (a, b) => {
    // A new cluster of this build would have a level that 0.4.0 cannot join.
    await a.start(`${releasedBinary(release040)} node start --init --advertise ${a.at}`);
    const token = await a.token();
    await a.ok("proa node stop");
    await a.start("proa node start --existing");
    const join = `node start --join ${a.service} --advertise ${b.at} --learner`;
    const command = `PROA_JOIN_TOKEN=${token} ${releasedBinary(release040)} ${join}`;
    await b.start(command, "administrator context saved");
    await a.ok("proa cert rotate --overlap 1h");
    await b.kill();
    await a.fails("proa cert rotate --timeout 5s", 124, "The rotation waits for node 2");
    await b.start(command, "the old CA has ended");
  }),
  240_000,
);

mixedTest(
  "an older leader waits until newer members have superseded the old CA, including one that joins meanwhile",
  withHosts(async (a, b, c) => {
    await a.start(`${releasedBinary(release040)} node start --init --advertise ${a.at}`, "context saved");
    for (const host of [b, c]) {
      const join = `proa node start --join ${a.service} --advertise ${host.at} --learner`;
      await host.start(`PROA_JOIN_TOKEN=${await a.ok("proa token create")} ${join}`, "administrator context saved");
      await a.ok("proa cert rotate --overlap 1h");
      expect(await host.ok(`ls ${pki}`)).toContain("ca.superseded");
    }
    await c.ok("proa cert rotate && proa put k v");
  }),
  240_000,
);

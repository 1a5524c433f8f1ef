/** Rotations of the CA and client certificates in a cluster with a member of version 0.4.0 or 0.5.0. */
import { expect, test } from "bun:test";
import { withEmbeddedHosts } from "../e2e/embedded_host.ts";
import { pki } from "../e2e/host.ts";
import { extendedTestUnless } from "../helpers/all_setups.ts";
import { release040, release050, obstacleToReleasedBuilds, releasedBinary } from "../helpers/released_build.ts";
import { until } from "../helpers/until.ts";

const mixedTest = test.skipIf(obstacleToReleasedBuilds() !== null);

extendedTestUnless(obstacleToReleasedBuilds() !== null)(
  "the old CA ends only while an older member runs",
  withEmbeddedHosts(async (a, b) => {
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
);

mixedTest(
  "an older leader waits until newer members have superseded the old CA, including one that joins meanwhile",
  withEmbeddedHosts(async (a, b, c) => {
    await a.start(`${releasedBinary(release040)} node start --init --advertise ${a.at}`, "context saved");
    for (const host of [b, c]) {
      const join = `--join ${a.service} --advertise ${host.at} --learner`;
      await host.embed(`${join} --token ${await a.ok("proa token create")}`, "administrator context saved");
      await a.ok("proa cert rotate --overlap 1h");
      expect(await host.ok(`ls ${pki}`)).toContain("ca.superseded");
    }
    await c.ok("proa cert rotate && proa put k v");
  }),
);

mixedTest(
  "an older leader serves forwarded requests that name a certificate, and prevents a revocation until its upgrade",
  withEmbeddedHosts(async (a, b) => {
    await a.start(`${releasedBinary(release040)} node start --init --advertise ${a.at}`, "context saved");
    await b.join(a, "--learner");
    const onB = (line: string): string => `proa ${line} -e ${b.service} --cert ${pki}/root.crt`;
    await b.ok(`${onB("user add ada --role root --no-password")} && ${onB("context export ada.json --for ada")}`);
    expect((await a.run("proa context export ada.json --for ada -q")).stderr).not.toContain("cert ls");
    for (const line of ["put k v", "cluster compact", "auth disable --yes", "put k w", "cluster compact", "get k"])
      await b.ok(onB(line));
    expect(await b.ok(onB("cert ls"))).toMatch(/\sada\s.*valid/);
    await b.fails(onB("cert revoke ada.json"), 3, "an older build");
    await b.fails(`proa cert ls -e ${a.service} --cert ${pki}/root.crt`, 3, "an older build");

    await a.kill();
    await a.embed("--existing");
    await b.ok(onB("wait ready"));
    await b.ok(`${onB("cert revoke ada.json")} && proa context import ada.json --name ada`);
    await b.fails("proa get k --context ada", 8, "was revoked");
  }),
);

mixedTest(
  "commands find expiring certificates and identify serial numbers for a node of 0.5.0",
  withEmbeddedHosts(async (a) => {
    await a.start(`${releasedBinary(release050)} node start --init --advertise ${a.at}`, "context saved");
    for (const name of ["ada", "gone", ".."]) await a.ok(`proa user add ${name} --no-password`);
    for (const name of ["ada", "gone"]) await a.ok(`proa context export ${name}.json --for ${name} --days 4`);
    await a.ok("proa user rm gone --yes");
    await a.fails("proa user rm .. --yes", 5, "an older build");

    let findings = "";
    await until(async () => (findings = (await a.run("proa doctor")).stdout).includes("of ada has no successor"));
    expect(findings).not.toContain("of gone");

    const { serial } = (await a.admin.certificates()).certificates.find(({ name }) => name === "ada");
    await a.fails(`proa cert revoke ${serial.slice(0, 10)}`, 2, "lists no certificate");
    expect(await a.ok(`proa cert revoke ${BigInt(`0x${serial}`)}`)).toEndWith(`${serial} of ada`);
  }),
);

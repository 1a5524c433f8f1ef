/** A cluster serves while its nodes are upgraded from a released build one by one, and back. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { writeFileSync } from "node:fs";
import { EmbeddedHost } from "../e2e/embedded_host.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { connect, UnknownOutcomeError } from "../../src/mod.ts";
import { runsAllSetups, variants } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import {
  latestRelease,
  obstacleToReleasedBuilds,
  releasedBinary,
  release020,
  release030,
  release040,
  release050,
} from "../helpers/released_build.ts";
import { until } from "../helpers/until.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { freePorts } from "../helpers/free_port.ts";
import { supportedLevel } from "../../src/wire/mod.ts";

const obstacle = obstacleToReleasedBuilds();
if (obstacle !== null) console.error(`the upgrade of a cluster is not tested: ${obstacle}`);

test
  .skipIf(obstacle !== null)
  .each(variants([release040, latestRelease], { extended: [release020, release030, release050] }))(
  "a cluster of %s with TLS and users is upgraded under writes, and its nodes can return to that release",
  (release) =>
    inTempDirectory(async (directory) => {
      const old = releasedBinary(release);
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
      const endpoints = addresses.slice(3);
      const servers = endpoints.map((service, at) => `${at + 1},${addresses[at]},${service}`).join(";");
      const [operator, ...hosts] = [0, 1, 2, 3].map((id) => new EmbeddedHost(join(directory, String(id)), "", ""));
      const material = await (await TestAuthority.make()).issue("node", localNode);
      for (const name of ["ca", "cert", "key"] as const)
        writeFileSync(join(directory, name), material[name] ?? "", { mode: 0o600 });
      Object.assign(operator.options.env, { PROA_ENDPOINTS: endpoints.join(), PROA_CA: "../ca" });
      const security = "--ca ~/../ca --cert ~/../cert --key ~/../key --client-certs optional";
      const flags = `--servers '${servers}' --data ~/data --heartbeat 300ms --election-timeout 1s ${security}`;
      const start = (program: string, at: number) =>
        program === old || at === 0
          ? hosts[at].start(`${program} node start --id ${at + 1} ${flags}`)
          : hosts[at].embed(`--id ${at + 1} ${flags}`);
      const level = async () => JSON.parse(await operator.ok("proa node status --json")).level.agreed;
      const tls = { ca: material.ca };
      const acknowledged: string[] = [];
      let [isWriting, isObserved] = [true, false];
      try {
        await Promise.all(hosts.map((_, at) => start(old, at)));
        await operator.ok(`echo secret-word | ${old} user add root && ${old} auth enable`);
        Object.assign(operator.options.env, { PROA_USER: "root:secret-word" });
        const before = await level();
        await using client = connect({
          endpoints,
          tls: { ca: join(directory, "ca") },
          credentials: { user: "root", password: "secret-word" },
          timeoutMs: 60_000,
          repeatUnknown: release !== release020, // a request id would make a node of 0.2.0 raise the level
        });
        const load = (async () => {
          const allowUnknown = (error: unknown) =>
            (release === release020 && error instanceof UnknownOutcomeError) || Promise.reject(error);
          for (let n = 0; isWriting; n++) {
            await client.put(`key/${n}`, "value").then(() => acknowledged.push(`key/${n}`), allowUnknown);
            await Bun.sleep(isObserved ? 20 : 250); // a start or a command needs the CPU
          }
        })();
        for (const program of [proaBinary(), old]) {
          // In CI, only one node returns to an older release than the latest.
          const changing = program === old && release !== latestRelease && !runsAllSetups ? hosts.slice(0, 1) : hosts;
          for (const [at, host] of changing.entries()) {
            isObserved = true;
            await (at === 0 ? host.ok("proa node stop --data data") : host.kill("SIGTERM"));
            isObserved = false;
            await start(program, at);
            await until("the node is ready", async () => (await fetch(`https://${endpoints[at]}/readyz`, { tls })).ok);
            const seen = acknowledged.length;
            isObserved = true;
            await Promise.race([load, until("writes continue", () => acknowledged.length > seen + 5)]);
            isObserved = false;
            if (release === release040 && program !== old && at === 0) await expectMixedHistory(operator, endpoints);
          }
          if (program !== old) {
            await operator.ok("proa kv incr counter --request-id 1-nightly");
            const { stdout } = await operator.run("proa doctor");
            expect(stdout.includes("proa cluster upgrade")).toBe(before < supportedLevel);
          }
          expect(await level()).toBe(before);
        }
        isWriting = false;
        await load;
        const stored = new Set((await operator.ok(`${old} kv ls --prefix key/ --keys-only`)).split("\n"));
        expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
      } finally {
        isWriting = false;
        await Promise.all(hosts.map((host) => host.kill()));
      }
    }),
);

/** Only the first node has the new build. It forwards the reads of a space that it does not host. */
async function expectMixedHistory(operator: EmbeddedHost, [upgraded, released]: readonly string[]): Promise<void> {
  await operator.ok("proa space create old --voters 2,3 && proa put k v --space old");
  for (const endpoint of [upgraded, released]) {
    const at = `--space old -e ${endpoint}`;
    expect(await operator.ok(`proa kv history k ${at}`)).toBe("2\tput\tv");
    expect(await operator.ok(`proa watch k --from 1 --count 1 ${at}`)).toBe("2\tput\tk\tv");
    await operator.fails(`proa kv history --prefix k ${at}`, 3, "runs proa 0.4.0 or older");
  }
  expect(await operator.ok(`proa kv history --prefix key/0 -e ${upgraded}`)).toMatch(/^2\t\S+\t-\tput\tkey\/0\t/);
  await operator.ok("proa space del old --yes");
}

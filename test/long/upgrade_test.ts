/** A cluster serves while its nodes are upgraded from the previous release one by one, and back. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { writeFileSync } from "node:fs";
import { EmbeddedHost } from "../e2e/embedded_host.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { connect } from "../../src/mod.ts";
import { proaBinary } from "../helpers/binary.ts";
import { obstacleToReleasedBuilds, releasedBinary } from "../helpers/released_build.ts";
import { until } from "../helpers/until.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { freePorts } from "../helpers/free_port.ts";
import { supportedLevel } from "../../src/wire/mod.ts";

const obstacle = obstacleToReleasedBuilds();
if (obstacle !== null) console.error(`the upgrade of a cluster is not tested: ${obstacle}`);

test.skipIf(obstacle !== null)("a cluster with TLS and users is upgraded under writes, and rolled back", () =>
  inTempDirectory(async (directory) => {
    const old = releasedBinary();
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
      });
      const load = (async () => {
        for (let n = 0; isWriting; n++) {
          await client.put(`key/${n}`, "value").then(() => acknowledged.push(`key/${n}`));
          await Bun.sleep(isObserved ? 20 : 250); // a start or a command needs the CPU
        }
      })();
      for (const program of [proaBinary(), old]) {
        for (const [at, host] of hosts.entries()) {
          isObserved = true;
          await (at === 0 ? host.ok("proa node stop --data data") : host.kill("SIGTERM"));
          isObserved = false;
          await start(program, at);
          await until("the node is ready", async () => (await fetch(`https://${endpoints[at]}/readyz`, { tls })).ok);
          const seen = acknowledged.length;
          isObserved = true;
          await Promise.race([load, until("writes continue", () => acknowledged.length > seen + 5)]);
          isObserved = false;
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

/** A cluster with its own CA is upgraded one host at a time and rolled back, under writes and a held lock. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { supportedLevel } from "../../src/wire/mod.ts";
import { withHosts } from "../e2e/host.ts";
import { proaBinary } from "../helpers/binary.ts";
import { obstacleToReleasedBuilds, releasedBinary } from "../helpers/released_build.ts";
import { until } from "../helpers/until.ts";

/** Large enough to move into a segment when the feature level rises. */
const value = "v".repeat(2000);
/** Each build writes snapshots for the next to read. */
const snapshots = "--snapshot-entries 20";

test.skipIf(obstacleToReleasedBuilds() !== null)(
  "a cluster with its own CA keeps every write and a held lock during an upgrade and a rollback",
  withHosts(async (a, b, c) => {
    const [old, hosts] = [releasedBinary(), [a, b, c]];
    await a.start(`${old} node start --init --advertise ${a.at} ${snapshots}`);
    const token = /proa1-\S+/.exec(await a.ok(`${old} token create`))?.[0];
    for (const host of [b, c])
      await host.start(`${old} node start --join ${a.service} --token ${token} --advertise ${host.at} ${snapshots}`);
    const status = async () => JSON.parse(await a.ok("proa node status --json"));
    await until("three hosts vote", async () => (await status()).members.voters.length === 3);
    Object.assign(a.options.env, { PROA_ENDPOINTS: hosts.map(({ service }) => service).join() });
    await a.ok(`${old} space create team && ${old} kv put --space team kept yes`);
    await a.ok(`echo secret-word | ${old} user add ada --role root`);

    const lines = (name: string): string[] =>
      existsSync(join(a.home, name)) ? readFileSync(join(a.home, name), "utf8").split("\n").slice(0, -1) : [];
    const job = (name: string): string =>
      `sh -c 'echo ${name} $PROA_LOCK_TOKEN >>jobs; ${name === "holder" ? "cat release" : "true"}'`;
    await a.ok("mkfifo release");
    const holder = a.run(`${old} lock job -- ${job("holder")}`);
    await until("the lock is held", () => lines("jobs").length === 1);
    const waiter = a.run(`proa lock job --timeout 5m -- ${job("waiter")}`);
    // Each writer records the puts that were acknowledged. A released client may not learn the outcome of a put.
    const writers = [old, proaBinary()].map((program, writer) =>
      a.run(`n=0; until [ -e stop ]; do n=$((n + 1))
          if ${program} kv put key/${writer}/$n ${value} >/dev/null; then echo key/${writer}/$n >>written${writer}; fi; done`),
    );
    const writesContinue = async (): Promise<void> => {
      const seen = ["written0", "written1"].map((name) => ({ name, count: lines(name).length }));
      await until("both writers succeed", () => seen.every(({ name, count }) => lines(name).length > count + 3));
    };
    const restartAllWith = async (program: string): Promise<void> => {
      const { version } = JSON.parse(await a.ok(`${program} version --json`));
      for (const host of hosts) {
        await host.ok("proa node stop");
        await host.start(`${program} node start --existing`);
        await a.ok(`proa wait ready -e ${host.service}`);
        expect(JSON.parse(await a.ok(`proa node status --json -e ${host.service}`))).toMatchObject({ version });
        await writesContinue();
      }
    };
    try {
      await writesContinue();
      await restartAllWith("proa");
      // These leave files and records of this build, which the release must tolerate.
      await a.ok("proa doctor --scrub --timeout 1m; proa context export --for ada >ada.json");
      await restartAllWith(old);
      await restartAllWith("proa");
      await a.ok("proa cluster upgrade --yes");
      await until("the level is raised", async () => (await status()).level.agreed === supportedLevel);
      await writesContinue();
      expect(lines("jobs")).toHaveLength(1);
    } finally {
      writeFileSync(join(a.home, "stop"), "");
      await Promise.all(writers);
      await a.run("true 1<>release");
    }
    expect([(await holder).status, (await waiter).status]).toEqual([0, 0]);
    const [first, second] = lines("jobs").map((line) => Number(line.split(" ")[1]));
    expect(second).toBeGreaterThan(first);
    expect((await writers[1]).stderr).toBe("");
    for (const { service } of hosts) {
      const stored = await a.ok(`proa kv ls --prefix key/ --keys-only -e ${service}`);
      const keys = new Set(stored.split("\n"));
      expect([...lines("written0"), ...lines("written1")].filter((key) => !keys.has(key))).toEqual([]);
      expect(await a.ok(`proa kv get ${lines("written0")[0]} --consistency stale -e ${service}`)).toBe(value);
    }
    expect(await a.ok(`PROA_USER=ada:secret-word ${old} kv get --space team kept`)).toBe("yes");
    expect(JSON.parse(await a.ok("proa cluster status --json")).health).toBe("healthy");
  }),
);

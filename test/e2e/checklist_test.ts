/** The doctor's advice from the production checklist, and its verdict, through the life of a cluster with its own CA. */
import { expect, test } from "bun:test";
import { leftOut, missing } from "../helpers/tools.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";
import type { Host } from "./host.ts";

const noAge = missing(["age-keygen"]);
const inheritedCa = "the disks from before the restore or recovery may hold the key of the CA → proa cert rotate";

/** The findings of the checklist as they are printed. Other checks depend on the machine of the test. */
async function adviceOn(host: Host, program = "proa"): Promise<readonly string[]> {
  const { stdout, stderr } = await host.run(`${program} doctor`);
  expect(stderr).toContain("healthy");
  return Array.from(stdout.matchAll(/^advice +(.*(?:key of the CA|join token|backups).*)/gm), ([, line = ""]) => line);
}

const commandOf = (advice = ""): string => advice.split(" → ")[1] ?? "false";

test.skipIf(noAge !== null)(
  `the advice for a new and for a recovered cluster ends when its commands are pasted${leftOut(noAge)}`,
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    await b.join(a);
    const [token, backups, ...rest] = await adviceOn(a);
    expect([token, backups, rest]).toEqual([
      expect.stringContaining("a join token can still add a member"),
      expect.stringContaining("no backups are scheduled"),
      [],
    ]);
    await a.ok(commandOf(token));
    await a.fails(commandOf(backups), 2, "must be an absolute directory");
    await a.ok(`mkdir backups && ${commandOf(backups).replace("DIRECTORY", '"$PWD/backups"')}`);
    expect(await a.ok("proa token ls")).not.toContain("valid");

    await Promise.all([a.kill(), b.wipe()]);
    await a.ok("proa node recover --yes");
    await a.embed("--existing");
    await a.ok("proa wait ready && proa cluster status --check");
    const [text, json] = await Promise.all([a.run("proa doctor"), a.run("proa doctor --json")]);
    expect(text.stdout).toContain("scheduled backups are paused");
    expect(text.stdout).not.toContain("not encrypted");
    expect(text.stdout).toContain(inheritedCa);
    expect(text.stderr).toContain("The cluster is healthy, but");
    expect([text.status, json.status, JSON.parse(json.stdout)]).toMatchObject([7, 7, { ok: false, health: "healthy" }]);

    await a.ok(commandOf(inheritedCa));
    expect(await adviceOn(a)).toEqual([]);
  }),
);

test(
  "the advice about the CA covers a replaced host, and outlasts a restore with --init until --new-ca",
  withEmbeddedHosts(async (a, b, c) => {
    await a.init();
    for (const host of [b, c]) await host.join(a);
    await c.wipe();
    await c.join(a);
    expect(await adviceOn(a)).toContainEqual(
      expect.stringContaining("the disk of the removed node 3 may hold the key of the CA → proa cert rotate"),
    );

    await a.ok("proa backup save backup.snapshot");
    await Promise.all([a.kill(), b.wipe(), c.kill()]);
    await b.ok(`proa backup restore ${a.home}/backup.snapshot`);
    await b.init("--existing");
    expect(await adviceOn(b)).toContainEqual(expect.stringContaining(inheritedCa));
    await b.kill();
    await b.init("--existing --new-ca");
    expect((await adviceOn(b)).join()).not.toContain("key of the CA");

    // No other disk has ever held the new key.
    await b.kill();
    await b.ok("proa node recover --yes");
    await b.embed("--existing");
    expect(await adviceOn(b)).toEqual([expect.stringContaining("no backups are scheduled")]);
  }),
);

/** The table of a data directory's files agrees with running nodes. */
import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join, sep } from "node:path";
import { looksDecayed } from "../../src/server/checks/decay.ts";
import { isDataFileName } from "../../src/storage/mod.ts";
import { withEmbeddedHosts } from "../e2e/embedded_host.ts";

/** The names of snapshots and segments vary, and a file that is being replaced has a temporary name. */
function namesIn(data: string): readonly string[] {
  return readdirSync(data, { recursive: true, encoding: "utf8" })
    .map((name) => name.replaceAll(sep, "/").replace(/\.tmp$/, ""))
    .filter((name) => !/^(snapshots|segments)\//.test(name));
}

test(
  "the table has every file of a running node",
  withEmbeddedHosts(async (host) => {
    await host.init("--data ~/data");
    const client = host.connect();
    await client.put("large", "v".repeat(4096));
    await host.rotate(60_000);
    await host.admin.scrub();
    const names = namesIn(join(host.home, "data"));
    expect(names.filter((name) => !isDataFileName(name))).toEqual([]);
    expect(["raft.db-wal", "scrub.json", "pki/cross.crt"].filter((name) => !names.includes(name))).toEqual([]);
  }),
);

test("a change counts as decay only up to the limit for its kind of text", () => {
  const before = "0".repeat(70);
  for (const [kind, start, isDecay] of [
    ["plain", "1", true],
    ["plain", "3", false],
    ["failedChecksum", "3", true],
    ["failedChecksum", "11", false],
    ["pem", "1".repeat(64), true],
    ["pem", "1".repeat(65), false],
    ["pem", `${before}0`, false],
  ] as const)
    expect([kind, start, looksDecayed(kind, { before, after: start.padEnd(70, "0") })]).toEqual([kind, start, isDecay]);
});

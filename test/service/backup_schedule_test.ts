/** Scheduled backups to a directory: settings, status, retention and verification. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DirectoryTarget } from "../../src/service/backup/directory_target.ts";
import { backupStatus } from "../../src/service/backup/schedule.ts";
import { applyRetention, storeBackup } from "../../src/service/backup/store_backup.ts";
import { backupName } from "../../src/service/backup/target.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until, withCluster } from "./service_cluster.ts";
import { basic, enableUsers, errorIn, send } from "./users.ts";

test(
  "the leader writes backups, every node reports them, and the next leader continues",
  () =>
    inTempDirectory((directory) =>
      withCluster(3, async (cluster) => {
        await enableUsers(cluster);
        const { url, node } = await cluster.follower();
        const headers = basic("root");
        const set = (body: unknown) => send(url, "PATCH /v1/settings", { body, headers });
        for (const [body, reason] of [
          [{ backup_keep: 2 }, "need a target"],
          [{ backup_to: "relative" }, "absolute"],
          [{ backup_to: "s3://key:secret@bucket" }, "bucket name"],
          [{ backup_to: directory, backup_interval: 60 }, "a duration"],
          [{ backup_to: directory, backup_keep: 0 }, "from 1"],
          [{ backup_to: directory, history_revisions: 0 }, "history_revisions"],
        ] as const)
          expect(errorIn((await set(body)).answer).message).toContain(reason);
        expect(backupStatus(node, Date.now()).state).toBe("off");

        writeFileSync(join(directory, "file"), "");
        await set({ backup_to: join(directory, "file", "below") });
        await until(() => backupStatus(node, Date.now()).state === "failing");
        expect((await send(url, "GET /v1/backup", { headers })).answer["error"]).toContain("below");

        const settings = { backup_to: directory, backup_interval: "1s", backup_keep: 5 };
        expect((await set(settings)).answer).toMatchObject(settings);
        expect((await send(url, "GET /v1/settings", { headers: basic("reader") })).answer["backup_to"]).toBe(undefined);
        await until(() => backupStatus(node, Date.now()).state === "ok");
        const { last } = backupStatus(node, Date.now());
        expect(statSync(last?.address ?? "").mode & 0o777).toBe(0o600);
        expect(await (await fetch(`${url}/metrics`, { headers })).text()).toMatch(/^proa_backup_age_seconds \d/m);
        expect(backupStatus(node, Date.now() + 600_000).state).toBe("overdue");

        const writer = last?.node ?? 0;
        const other = cluster.at((writer % 3) + 1);
        cluster.isolate(writer);
        await until(() => (backupStatus(other.node, Date.now()).last?.node ?? writer) !== writer);
        await send(other.url, "PATCH /v1/settings", { body: { backup_to: "none" }, headers });
        await until(() => backupStatus(other.node, Date.now()).state === "off");
      }),
    ),
  30_000,
);

test("retention keeps unrelated files, other clusters' backups and the last complete backups", () =>
  inTempDirectory(async (directory) => {
    const own = (at: number, complete = true): string => backupName(new Date(at), "aaaaaaaa", complete);
    const foreign = ["notes.txt", backupName(new Date(0), "bbbbbbbb", true)];
    for (const name of foreign) writeFileSync(join(directory, name), "");
    const after = async (...names: readonly string[]): Promise<readonly string[]> => {
      for (const name of names) {
        writeFileSync(join(directory, name), "");
        await applyRetention(new DirectoryTarget(directory), name, 2);
      }
      return readdirSync(directory).sort();
    };
    expect(await after(own(1), own(2), own(3))).toEqual([...foreign, own(2), own(3)]);
    const partial = [4, 5, 6].map((at) => own(at, false));
    expect(await after(...partial)).toEqual([...foreign, own(2), own(3), ...partial.slice(1)]);
    expect(await after(own(7), own(8))).toEqual([...foreign, own(7), own(8)]);
    expect(await after(own(1))).toEqual([...foreign, own(1), own(8)]); // the clock has gone back
  }));

test("a backup that does not match its digest is deleted", () =>
  inTempDirectory(async (directory) => {
    const digest = new Uint8Array(createHash("sha256").update("good").digest());
    const store = (text: string): Promise<number> =>
      storeBackup(new DirectoryTarget(directory), text, {
        fileName: text,
        missing: [],
        stream: () => new Blob([text, digest]).stream(),
        close: () => undefined,
      });
    expect(await store("good")).toBe(36);
    await expect(store("bad")).rejects.toThrow("did not match its digest");
    expect(readdirSync(directory)).toEqual(["good"]);
  }));

/** A backup never goes to the local disk in place of a file system that is not mounted. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DirectoryTarget } from "../../src/service/backup/directory_target.ts";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { proaBinary } from "../helpers/binary.ts";
import { rejection } from "../helpers/errors.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

for (const [subject, below] of [
  ["a directory on a share", "proa"],
  ["a mount point", ""],
] as const) {
  test(`a schedule to ${subject} fails while the share is gone, and continues when it is back`, () =>
    inTempDirectory((directory) =>
      withSingleNode(async ({ client: { admin } }) => {
        const [point, away] = [join(directory, "mnt"), join(directory, "away")];
        const untilState = (state: string) => until(state, async () => (await admin.backupStatus()).state === state);
        mkdirSync(join(point, below), { recursive: true });
        await admin.changeSettings({ backup_to: join(point, below), backup_recipients: "none", backup_interval: "1s" });
        await untilState("ok");
        renameSync(point, away);
        mkdirSync(point);
        await until(async () => (await admin.backupStatus()).error?.includes("Mount its file system") === true);
        expect(readdirSync(point)).toEqual([]);
        rmSync(point, { recursive: true });
        renameSync(away, point);
        await untilState("ok");
      }),
    ));
}

test("a new directory is created only at first, and not in an empty or missing parent", () =>
  inTempDirectory(async (directory) => {
    const prepare = (path: string, isNew: boolean) =>
      new DirectoryTarget(join(directory, path)).prepare({ isNew, last: null });
    mkdirSync(join(directory, "mnt"));
    for (const [path, isNew] of [
      ["later", false],
      ["mnt/proa", true],
      ["absent/proa", true],
    ] as const)
      expect((await rejection(prepare(path, isNew))).message).toContain("does not exist");
    await prepare("first", true);
    expect(readdirSync(directory, { recursive: true }).toSorted()).toEqual(["first", "mnt"]);
  }));

test("a directory without the last backup is rejected only if it was replaced, or lacks a mount", () =>
  inTempDirectory(async (directory) => {
    const target = new DirectoryTarget(directory);
    const identity = await target.prepare({ isNew: true, last: null });
    const address = join(directory, "last");
    const accepts = (last: object) =>
      target.prepare({ isNew: false, last: { ...identity, address, isOfThisHost: true, ...last } }).then(
        () => true,
        () => false,
      );
    expect(await accepts({})).toBe(true); // the file was moved away
    expect(await accepts({ isOfThisHost: false, inode: "0" })).toBe(true); // each host has a directory
    expect(await accepts({ inode: "0" })).toBe(false);
    expect(await accepts({ isOfThisHost: false, mountPoint: directory })).toBe(false);
    writeFileSync(address, "");
    expect(await accepts({ inode: "0", mountPoint: directory })).toBe(true);
  }));

test("backup save --all creates its directory, but no parent", () =>
  inTempDirectory((cwd) =>
    withSingleNode(async ({ endpoint }) => {
      const proa = commandsWith({ cwd, env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
      expect(await proa("proa backup save --all absent/today")).toEndWith("exit 9");
      expect(await proa("proa backup save --all today -q")).toBe("");
      expect(readdirSync(cwd)).toEqual(["today"]);
    }),
  ));

const reason =
  missing(["unshare", "mount"], { root: true }) ?? (existsSync("/etc/fstab") ? null : "there is no /etc/fstab");

test.skipIf(reason !== null)(`backup save fails while a file system of fstab is not mounted${leftOut(reason)}`, () =>
  inTempDirectory((cwd) =>
    withSingleNode(async ({ endpoint }) => {
      mkdirSync(join(cwd, "mnt"));
      symlinkSync("mnt", join(cwd, "link"));
      // The second entry is never mounted, and does not matter once the first is.
      writeFileSync(join(cwd, "fstab"), `share ${cwd}/link tmpfs defaults 0 0\nother ${cwd} tmpfs noauto 0 0\n`);
      const save = `"$0" backup save mnt/b -e ${endpoint} --timeout 30s -q; echo $?`;
      const script = `mount --bind fstab /etc/fstab && { ${save}; mount -t tmpfs share mnt; ${save}; }`;
      const { stdout, stderr } = await run("unshare", ["--mount", "sh", "-c", script, proaBinary()], { cwd });
      expect([stdout, stderr]).toEqual(["9\n0\n", expect.stringContaining("mnt is not mounted")]);
      expect(readdirSync(join(cwd, "mnt"))).toEqual([]);
    }),
  ),
);

const noChattr = missing(["chattr"], { root: true });

test.skipIf(noChattr !== null)(`a backup that cannot be deleted does not stop the pruning${leftOut(noChattr)}`, () =>
  inTempDirectory((directory) =>
    withSingleNode(async ({ client: { admin } }) => {
      const backups = () =>
        readdirSync(directory)
          .filter((name) => name.endsWith(".snapshot"))
          .sort();
      await admin.changeSettings({ backup_to: directory, backup_recipients: "none", backup_interval: "1s" });
      await until(() => backups().length >= 3);
      const [oldest, between, newest] = backups();
      // The files on both sides are locked, so that the order of the deletions does not matter.
      const locked = [oldest, newest].map((name) => join(directory, name));
      if ((await run("chattr", ["+i", ...locked])).status !== 0) return; // the file system lacks the attribute
      try {
        await until(() => backups().length > 3);
        await admin.changeSettings({ backup_keep: 1, backup_keep_daily: 0, backup_keep_weekly: 0 });
        await until(() => !backups().includes(between));
        await until(async () => (await admin.backupStatus()).error?.includes("EPERM") === true);
      } finally {
        await run("chattr", ["-i", ...locked]);
      }
    }),
  ),
);

test("a repeated setting does not accept another directory, but a stop of the schedule does", () =>
  inTempDirectory((directory) =>
    withSingleNode(async ({ client: { admin } }) => {
      const point = join(directory, "mnt");
      mkdirSync(point);
      const outcomeOf = async (): Promise<string> => {
        await admin.changeSettings({ backup_to: point, backup_recipients: "none" });
        await until(async () => (await admin.backupStatus()).state !== "pending");
        return (await admin.backupStatus()).state;
      };
      expect(await outcomeOf()).toBe("ok");
      renameSync(point, join(directory, "away"));
      mkdirSync(point);
      expect([await outcomeOf(), readdirSync(point)]).toEqual(["failing", []]);
      await admin.changeSettings({ backup_to: "none" });
      expect(await outcomeOf()).toBe("ok");
    }),
  ));

/** Neither a save nor a restore mistakes the backup of another store with the same cluster id for its own. */
import { expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BackupFile, openRandomAccessFile } from "../../src/storage/mod.ts";
import { SavedSnapshotEncoder } from "../../src/storage/snapshots/saved_snapshot.ts";
import { imageSlices } from "../../src/recovery/backup_reader.ts";
import { storeOf } from "../../src/recovery/survivor.ts";
import { staticFlags, withEmbeddedHosts } from "../e2e/embedded_host.ts";

/** The backup as 0.7.0 writes it. */
function withoutLineage(path: string): Buffer {
  const file = openRandomAccessFile(path);
  const { main } = new BackupFile(file);
  const { lineage, ...facts } = main.facts;
  expect(lineage).toMatch(/^[0-9a-f]{32}$/);
  const chunks: Buffer[] = [];
  const encoder = new SavedSnapshotEncoder(facts, main.meta, (bytes) => void chunks.push(Buffer.from(bytes)));
  for (const slice of imageSlices(storeOf(main))) encoder.append(slice);
  encoder.finish();
  file.close();
  return Buffer.concat(chunks);
}

test(
  "a store that has started empty does not replace the backups of its predecessor, but a restored store does",
  withEmbeddedHosts(async (a) => {
    const save = (target: string): string => `proa backup save ${target} -e ${a.service}`;
    const path = (name: string): string => join(a.home, name);
    await a.embed(staticFlags(a));
    await a.ok(`proa put a 1 -e ${a.service} && ${save("file")} && ${save("all --all")}`);
    writeFileSync(path("old"), withoutLineage(path("file")));
    await a.kill();
    rmSync(path("data"), { recursive: true });

    await a.embed(staticFlags(a));
    await a.ok(`proa put b 1 -e ${a.service}`);
    const contents = () => [
      readdirSync(path("all")),
      ...["file", "old", "all/default.snapshot"].map((name) => readFileSync(path(name))),
    ];
    const before = contents();
    const targets = ["file", "old", "all --all"];
    for (const target of targets) await a.fails(save(target), 9, "it is a backup of another cluster");
    await a.kill();
    await a.fails("proa backup save file --data data", 9, "remove or rename the file");
    expect(contents()).toEqual(before);

    await a.ok(`proa backup restore file --data restored --id 1 --servers 1,${a.at}`);
    await a.embed("--data ~/restored --existing");
    for (const target of targets) await a.ok(save(target));
  }),
);

test(
  "a backup replaces an empty file, but no file that is not a backup",
  withEmbeddedHosts(async (a) => {
    await a.embed(staticFlags(a));
    mkdirSync(join(a.home, "all"));
    for (const [target, file] of [
      ["identity.txt", "identity.txt"],
      ["all --all", "all/default.snapshot"],
    ]) {
      const save = `proa backup save ${target} -e ${a.service}`;
      writeFileSync(join(a.home, file), "the only copy of a key");
      await a.fails(save, 9, "it is not a proa backup");
      expect(readFileSync(join(a.home, file), "utf8")).toBe("the only copy of a key");
      writeFileSync(join(a.home, file), "");
      await a.ok(save);
    }
  }),
);

test(
  "only an encrypted backup replaces an encrypted backup",
  withEmbeddedHosts(async (a) => {
    const encrypted = "--recipient age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
    await a.embed(staticFlags(a));
    for (const [target, file] of [
      ["file", "file"],
      ["all --all", "all/default.snapshot"],
    ]) {
      const save = `proa backup save ${target} -e ${a.service}`;
      await a.ok(`${save} && ${save} ${encrypted} && ${save} ${encrypted}`);
      const before = readFileSync(join(a.home, file));
      await a.fails(save, 9, "it is encrypted, but the new backup is not");
      expect(readFileSync(join(a.home, file))).toEqual(before);
    }
  }),
);

test(
  "a restore does not choose between the backups of two lineages",
  withEmbeddedHosts(async (a) => {
    mkdirSync(join(a.home, "backups"));
    for (const day of [1, 2]) {
      await a.embed(staticFlags(a));
      await a.ok(`proa put a 1 -e ${a.service}`);
      await a.ok(`proa backup save backups/proa-2027010${day}T000000.000Z-00000000.snapshot -e ${a.service}`);
      await a.kill();
      rmSync(join(a.home, "data"), { recursive: true });
    }
    await a.fails("proa backup restore backups --data restored", 2, "two stores with the same id");
  }),
);

/** A scrub on real file systems: corruption below the page cache, and the small files of a node. */
import { expect, test } from "bun:test";
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { orNull } from "../../src/lib/system_errors.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { type LocalHost, pki, withHosts } from "./host.ts";

const noMount = missing(["mount", "mkfs.ext4"], { root: true });

async function scrub(host: LocalHost, folder = pki): Promise<readonly [repaired: number, unrepaired: number]> {
  const [ca, cert, key] = ["ca.crt", "root.crt", "root.key"].map((name) => join(host.home, folder, name));
  await using client = connect({ endpoints: [host.service], tls: { ca, cert, key }, timeoutMs: 60_000 });
  const [{ pass }] = (await client.admin.scrub()).nodes;
  return [pass.repaired, pass.unrepaired];
}

/** In place, as a stray write would. */
function flipBit(path: string, offset: number): void {
  const descriptor = openSync(path, "r+");
  writeSync(descriptor, Uint8Array.of(readFileSync(path)[offset] ^ 1), 0, 1, offset);
  closeSync(descriptor);
}

async function withMount(host: LocalHost, mount: string, body: () => Promise<void>): Promise<void> {
  await host.ok(`mkdir disk && ${mount} disk`);
  try {
    await body();
  } finally {
    await host.kill();
    await host.run("umount -l disk");
  }
}

test.skipIf(noMount !== null)(
  `a scrub repairs every kind of file that has decayed below the page cache${leftOut(noMount)}`,
  withHosts((a) =>
    withMount(a, "truncate -s 80M image && mkfs.ext4 -q -b 4096 image && mount -o loop image", async () => {
      const [data, image] = [join(a.home, "disk/node"), join(a.home, "image")];
      await a.start(`proa node start --init --advertise ${a.at} --data ${data}`);
      await a.ok(`proa put large '${"<large>".padEnd(2000, ".")}' && proa put small '<small>'`);
      await a.ok("proa cluster compact --erase && proa put late '<late>' && sync -f disk");
      const paths = readdirSync(data, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile() && !entry.name.endsWith("-reserve"))
        .map(({ parentPath, name }) => join(parentPath, name));
      const reader = setInterval(() => paths.map((path) => orNull(() => readFileSync(path))), 20); // keeps the pages cached
      const marks = ["<large>", "<small>", "<late>", "CREATE TABLE groups", '"wantsPromotion"'];
      const offsets = await a.ok(`grep -aboF ${marks.map((mark) => `-e '${mark}'`).join(" ")} image | cut -d: -f1`);
      const descriptor = openSync(image, "r+");
      for (const offset of offsets.split("\n")) writeSync(descriptor, Buffer.from("!"), 0, 1, Number(offset) + 1);
      closeSync(descriptor);
      const [, unrepaired] = await scrub(a, "disk/node/pki").finally(() => clearInterval(reader));
      expect(unrepaired).toBe(0);
      for (const text of ["value repaired", "snapshot repaired", "of raft.db is", "of raft.db-wal is", "member.json"])
        expect(a.log).toContain(text);
      expect(JSON.parse(await a.ok("proa node status --json")).scrub.bypasses_cache).toBe(true);

      await a.kill();
      await a.ok("umount disk && mount -o loop image disk"); // empties the cache
      await a.start(`proa node start --existing --data ${data}`);
      expect([await scrub(a, "disk/node/pki"), await a.ok("proa get late")]).toEqual([[0, 0], "<late>"]);
    }),
  ),
);

const noBtrfs = missing(["mount", "mkfs.btrfs"], { root: true });

test.skipIf(noBtrfs !== null)(
  `a pass over one compressed segment is unproven, also after a restart${leftOut(noBtrfs)}`,
  withHosts((a) =>
    withMount(a, "truncate -s 300M image && mkfs.btrfs -q image && mount -o loop image", async () => {
      const data = join(a.home, "disk/node");
      const bypassesCache = async (): Promise<boolean> =>
        JSON.parse(await a.ok("proa node status --json")).scrub.bypasses_cache;
      await a.start(`proa node start --init --advertise ${a.at} --data ${data}`);
      expect(await bypassesCache()).toBe(false); // on btrfs, only a pass can tell
      await a.ok(`proa put large '${"<large>".padEnd(40_000, ".")}' && sync -f disk`);
      expect((await a.run("proa doctor --scrub")).stderr).not.toContain("page cache");
      expect(await bypassesCache()).toBe(true);

      await a.ok(`btrfs filesystem defragment -f -czstd ${data}/segments/* && sync -f disk`);
      expect((await a.run("proa doctor --scrub")).stderr).toContain("the scrub cannot bypass the page cache");
      await a.kill();
      await a.start(`proa node start --existing --data ${data}`);
      expect(await bypassesCache()).toBe(false);
    }),
  ),
);

test(
  "a scrub restores the small files of a node, and keeps the changes of an operator",
  withHosts(async (a) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    await a.ok("proa put k v");
    const pathOf = (name: string): string => join(a.home, pki, "..", name);
    const textOf = (name: string): string => readFileSync(pathOf(name), "utf8");
    // The commands of this test need the other files.
    const names = ["identity.json", "security.json", "pki/member.json", "pki/ca.key", "pki/ca.history", "pki/node.crt"];
    const texts = names.map(textOf);
    for (const damage of [(path) => flipBit(path, 40), (path) => truncateSync(path, 30), (path) => rmSync(path)]) {
      for (const name of names) damage(pathOf(name));
      expect([await scrub(a), names.map(textOf)]).toEqual([[names.length, 0], texts]);
    }

    const ca = textOf("pki/ca.crt");
    const inSignature = ca.lastIndexOf("\n", ca.indexOf("\n-----END") - 1) - 2;
    const flipSignature = (): void => {
      const other = ca[inSignature] === "A" ? "B" : "A";
      writeFileSync(pathOf("pki/ca.crt"), ca.slice(0, inSignature) + other + ca.slice(inSignature + 1));
    };
    flipSignature();
    expect((await a.run("proa doctor")).stdout).toMatch(/ca.crt: corrupt → proa doctor --scrub/);
    expect([await scrub(a), textOf("pki/ca.crt")]).toEqual([[1, 0], ca]);

    const edited = textOf("security.json").replace('"settings": {', '"settings": { "audit.writes": "false",');
    const key = textOf("pki/node.key");
    writeFileSync(pathOf("security.json"), edited);
    rmSync(pathOf("pki/node.key"));
    expect([await scrub(a), textOf("security.json")]).toEqual([[1, 0], edited]);
    expect(textOf("pki/node.key")).not.toBe(key);

    await a.kill();
    const member = textOf("pki/member.json");
    flipSignature();
    writeFileSync(pathOf("pki/member.json"), member.replace(/,"checksum":\d+/, "")); // as 0.5.0 wrote it
    flipBit(pathOf("pki/member.json"), member.indexOf('"proa"') + 1);
    await a.start("proa node start --existing");
    expect(a.log).toContain("file repaired");
    expect([await scrub(a), textOf("pki/ca.crt"), textOf("pki/member.json")]).toEqual([[1, 0], ca, member]);

    rmSync(pathOf("raft.db-wal"));
    expect(await scrub(a)).toEqual([0, 1]);
  }),
);

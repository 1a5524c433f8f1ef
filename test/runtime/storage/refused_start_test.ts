/** The entry points of the libraries change no file when they refuse a start, with the SQLite of each runtime. */
import { expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "../../../src/lib/checksum.ts";
import { startNode } from "../../../src/mod.ts";
import { startReplica } from "../../../src/raft_library.ts";
import { rejection } from "../../helpers/errors.ts";
import { freePort } from "../../helpers/free_port.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { Journal } from "../../raft_app/journal.ts";

function fingerprint(directory: string): readonly string[] {
  const paths = readdirSync(directory).map((name) => join(directory, name));
  return paths
    .sort()
    .flatMap((path) => (statSync(path).isFile() ? `${path} ${crc32(readFileSync(path))}` : fingerprint(path)));
}

for (const transport of ["tcp", "udp"] as const) {
  test(
    `a refused start over ${transport} keeps the write-ahead log, and releases the directory`,
    () =>
      inTempDirectory(async (root) => {
        const servers = `1,127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`;
        const machine = (): Journal => new Journal();
        const live = { id: 1, servers, transport, cluster: "shared", data: join(root, "live") };
        const crashed = { ...live, data: join(root, "crashed") };
        const replica = await startReplica({ ...live, machine });
        await replica.propose("first", { timeoutMs: 20_000 });
        cpSync(live.data, crashed.data, { recursive: true });
        const before = fingerprint(crashed.data);
        expect(await rejection(startReplica({ ...crashed, machine }))).toMatchObject({ code: "PORT_BUSY" });
        expect(await rejection(startReplica({ ...live, machine }))).toMatchObject({ code: "DATA_LOCKED" });
        await replica.stop();
        expect(fingerprint(crashed.data)).toEqual(before);

        const stopped = fingerprint(root);
        for (const options of [live, crashed])
          expect(await startNode(options).catch(String)).toContain("unknown payload version");
        expect(fingerprint(root)).toEqual(stopped);
        await (await startReplica({ ...crashed, machine })).stop();
      }),
    60_000,
  );
}

/** Operating system statistics for this process and for a data directory. */
import { expect, test } from "bun:test";
import { mkdirSync, openSync, closeSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { machineOf } from "../../src/runtime/host_statistics.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const runtime = { name: "bun", version: "1.2.3" } as const;

test("the log size covers all files in the data directory, and snapshots are counted separately", async () => {
  await inTempDirectory(async (directory) => {
    mkdirSync(join(directory, "snapshots"));
    for (const [name, bytes] of Object.entries({
      "raft.db": 1000,
      "raft.db-wal": 200,
      "snapshots/a": 30,
      "snapshots/b": 4,
    }))
      writeFileSync(join(directory, name), new Uint8Array(bytes));
    const machine = machineOf(runtime, { directory, snapshots: "snapshots" });
    const [first, second] = [machine.data(), machine.data()];
    expect(first).toBe(second); // a disk that hangs is asked once
    const { log, snapshots, available, size } = await first;
    expect({ log, snapshots }).toEqual({ log: 1200, snapshots: 34 });
    expect(available > 0 && available <= size).toBe(true);
    writeFileSync(join(directory, "raft.db"), new Uint8Array(1));
    expect((await machine.data()).log).toBe(201);
  });
});

test.skipIf(process.platform === "win32")(
  "a missing data directory is an error, and process statistics remain available",
  async () => {
    const machine = machineOf(runtime, { directory: "/there/is/no/such/directory", snapshots: "snapshots" });
    expect(
      await machine.data().then(
        () => null,
        (error: NodeJS.ErrnoException) => error.code,
      ),
    ).toBe("ENOENT");
    const before = await machine.process();
    expect(before.runtime).toBe("bun 1.2.3");
    expect(before.residentBytes).toBeGreaterThan(1024 * 1024);
    expect(before.cpuSeconds).toBeGreaterThan(0);
    expect(Math.abs(before.startedAt * 1000 + performance.now() - Date.now())).toBeLessThan(60_000);
    if (before.openDescriptors === null) throw new Error("open descriptors are not counted");
    const opened = Array.from({ length: 50 }, () => openSync(import.meta.filename, "r"));
    const { openDescriptors } = await machine.process();
    for (const descriptor of opened) closeSync(descriptor);
    expect(openDescriptors).toBeGreaterThanOrEqual(50);
  },
);

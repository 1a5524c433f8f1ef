/** Values on disk with the files and the thread pool of each runtime. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/connect.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { orNull } from "../../../src/lib/system_errors.ts";
import { currentRuntime } from "../../../src/runtime/current.ts";
import { startOptionsOf } from "../../../src/server/library_options.ts";
import { startStoreNode } from "../../../src/server/store_node.ts";
import { SegmentFiles, systemFolder } from "../../../src/storage/mod.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { until } from "../../helpers/until.ts";
import { linuxTest } from "../../helpers/tools.ts";

const values = Array.from({ length: 24 }, (_, at) => `${at}`.padEnd(at % 2 === 0 ? 40_000 : 2000, `${at} `));

function openFilesIn(directory: string): readonly string[] {
  const descriptors = existsSync("/proc/self/fd") ? readdirSync("/proc/self/fd") : [];
  const paths = descriptors.map((descriptor) => orNull(() => readlinkSync(`/proc/self/fd/${descriptor}`)) ?? "");
  return paths.filter((path) => path.startsWith(directory));
}

test("values survive eviction, a transfer, a restart and the loss of their folder, and no file stays open", () =>
  inTempDirectory(async (directory) => {
    const ports = await freePorts(6);
    const servers = [1, 2, 3].map((id) => `${id},127.0.0.1:${ports[id - 1]},127.0.0.1:${ports[id + 2]}`).join(";");
    const nodes = new Map<number, Awaited<ReturnType<typeof startStoreNode>>>();
    const start = async (id: number): Promise<void> => {
      const options = await startOptionsOf({ id, servers, data: join(directory, `${id}`) });
      const limits = { ...options.limits, snapshotSizeBytes: 200_000, trailingEntries: 1 };
      nodes.set(
        id,
        await startStoreNode({ ...options, limits }, { runtime: await currentRuntime(), logger: silentLogger }),
      );
    };
    const stop = (id: number) => nodes.get(id).running.disposeAsync();
    const nodeOf = (id: number) => nodes.get(id).handle.node;
    const get = async (id: number, at: number): Promise<string> => {
      const headers = { connection: "close" }; // a kept connection would fail after a restart
      return (await fetch(`http://127.0.0.1:${ports[id + 2]}/v1/kv/${at}?consistency=stale`, { headers })).text();
    };
    /** Evicts all values of a node, and reads them from its disk. */
    const expectValues = async (id: number): Promise<void> => {
      const { cache } = nodeOf(id).storeOf(0).files.large.storage;
      cache.bytesMax = 0;
      cache.trim();
      expect(cache.bytes).toBe(0);
      expect(await Promise.all(values.map((_, at) => get(id, at)))).toEqual(values);
    };
    const client = connect({ endpoints: ports.slice(3, 5).map((port) => `127.0.0.1:${port}`), timeoutMs: 30_000 });
    try {
      for (const id of [1, 2]) await start(id);
      await until(() => [1, 2].every((id) => nodeOf(id).view(0).ready));
      let revision = 0;
      for (const [at, value] of values.entries()) ({ revision } = await client.put(`${at}`, value));
      // Node 3 must get the values in a snapshot.
      const { appliedIndex } = nodeOf(1).view(0);
      const isCompacted = (id: number): boolean => {
        nodeOf(id).compactLog(0);
        return nodeOf(id).inspect(0).log.compacted.index > appliedIndex / 2;
      };
      await until(() => [1, 2].every(isCompacted));
      await start(3);
      await until(() => [1, 2, 3].every((id) => nodeOf(id).view(0).revision === revision));
      for (const id of [1, 2, 3]) await expectValues(id);
      await until(
        "a checkpoint replaces the snapshot",
        () => !nodeOf(3).storeOf(0).files.hasPlainSnapshot && nodeOf(3).snapshottingGroups.length === 0,
      );
      for (const losesFolder of [false, true]) {
        await stop(3);
        if (losesFolder) rmSync(join(directory, "3", "segments"), { recursive: true });
        await start(3);
        await until(
          async () =>
            (await get(3, 0)) === values[0] &&
            nodeOf(3).view(0).revision === revision &&
            !nodeOf(3).inspect(0).needsRepair &&
            !nodeOf(3).view(0).isApplying,
        );
        await expectValues(3);
      }
    } finally {
      client.close();
      for (const id of nodes.keys()) await stop(id);
    }
    await until("the operations in flight have closed their files", () => openFilesIn(directory).length === 0);
  }));

linuxTest("a read continues after a short result", () =>
  inTempDirectory(async (directory) => {
    const source = "/proc/kallsyms"; // returns at most a page for each call
    const expected = new Uint8Array(readFileSync(source).subarray(0, 20_000));
    symlinkSync(source, join(directory, "0-1.segment"));
    const files = new SegmentFiles(systemFolder(directory), { hasSegments: true, enableSegments() {} });
    const range = { segment: 1, offset: 0, length: expected.length };
    expect(files.read("0-1.segment", range)).toEqual(expected);
    expect(await new Promise((resolve) => files.load("0-1.segment", range, resolve))).toEqual(expected);
    files.close();
  }),
);

/** Backups of a cluster with spaces and users over HTTP, and their file format. */
import { expect, test } from "bun:test";
import { CorruptError } from "../../../src/lib/errors.ts";
import { BackupFile, type RandomAccessFile, SavedSnapshot } from "../../../src/storage/mod.ts";
import { basic, enableUsers, send } from "../../service/users.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

function fileOf(bytes: Uint8Array): RandomAccessFile {
  return {
    size: bytes.length,
    read({ position, length }) {
      if (position < 0 || position + length > bytes.length) throw new CorruptError("truncated");
      return bytes.slice(position, position + length);
    },
    close: () => undefined,
  };
}

test("GET /v1/snapshot includes spaces hosted on any node, and lists spaces without a quorum", () =>
  inVirtualTime(async ({ cluster, world, leader }) => {
    const { url } = cluster.at(1);
    for (const body of [{ name: "far", voters: [2, 3] }, { name: "near" }]) {
      expect((await send(url, "POST /v1/spaces", { body })).status).toBe(200);
      expect((await send(url, `PUT /v1/spaces/${body.name}/kv/k`, { body: "v" })).status).toBe(200);
    }
    await enableUsers(leader, ...cluster.nodes);
    const download = async (path: string, headers = {}) => {
      const response = await fetch(url + path, { headers: { ...basic("root"), ...headers } });
      const bytes = new Uint8Array(await response.arrayBuffer());
      const backup = new BackupFile(fileOf(bytes));
      backup.verify();
      const keys = Object.fromEntries([...backup.others].map(([name, { facts }]) => [name, facts.keys]));
      return { bytes, backup, contents: [keys, response.headers.get("x-proa-missing-spaces")] };
    };

    const { bytes, backup, contents } = await download("/v1/snapshot");
    expect(backup.missing).toEqual([]);
    expect(contents).toEqual([{ far: 1, near: 1 }, null]);
    expect(backup.main.facts).toMatchObject({ space: "default", otherSpaces: 2, users: 4 });
    expect(bytes.length % 512).toBe(32); // as etcdctl requires
    expect(new SavedSnapshot(fileOf(bytes)).verify()).toBe(backup.main.verify()); // the reader of older builds
    for (let at = bytes.length - 1; at >= 0; at -= at > bytes.length - 60 ? 1 : 7) {
      const flipped = bytes.map((byte, position) => (position === at ? byte ^ 1 : byte));
      expect(() => new BackupFile(fileOf(flipped)).verify()).toThrow(CorruptError);
    }

    expect((await download("/v1/spaces/default/snapshot")).contents).toEqual([{}, null]);
    const timeout = { "x-proa-timeout-ms": "2000" };
    expect((await download("/v1/snapshot?consistency=stale", timeout)).contents).toEqual(contents);
    const ofPython = { ...timeout, connection: "close", "user-agent": "Python-urllib/3.13" };
    expect((await download("/v1/snapshot?consistency=stale", ofPython)).contents).toEqual(contents);
    const ofOlderCommand = { ...ofPython, "user-agent": "Bun/1.5.0" };
    expect((await download("/v1/snapshot?consistency=stale", ofOlderCommand)).contents).toEqual([{}, "far,near"]);

    await cluster.isolate(3);
    await world.sleep(5000); // nodes 1 and 2 elect leaders where they can
    expect((await send(url, "PUT /v1/spaces/near/kv/k", { body: "v", headers: basic("root") })).status).toBe(200);
    const partial = await download("/v1/snapshot", timeout);
    expect(partial.contents).toEqual([{ near: 1 }, "far"]);
    expect(partial.backup.missing.map(({ space }) => space)).toEqual(["far"]);
    expect((await download("/v1/snapshot?consistency=stale")).contents).toEqual([{ far: 1, near: 1 }, null]);
  }));

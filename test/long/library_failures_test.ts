/** What a program that uses the libraries sees after a restore of the cluster, and after an error of its own disk. */
import { expect, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { connect, startNode } from "../../src/mod.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

test("follow reloads after a restore, although the new cluster has passed its revision", () =>
  inTempDirectory(async (directory) => {
    const [peer, service, hidden] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const [backup, data] = [join(directory, "backup"), join(directory, "after")];
    const servers = `1,${peer},${service}`;
    const proa = async (...args: string[]) => expect(await run(proaBinary(), args)).toMatchObject({ status: 0 });
    await using client = connect({ endpoints: [service], timeoutMs: 30_000 });
    const maps = client.prefix("app/").follow();
    {
      await using _before = await startNode({ id: 1, servers, data: join(directory, "before") });
      await client.put("app/a", "good");
      await client.admin.saveBackup((bytes) => appendFileSync(backup, bytes));
      await client.put("app/a", "bad");
      await client.put("app/lost", "bad");
      expect(Object.fromEntries((await maps.next()).value)).toEqual({ a: "bad", lost: "bad" });
    }
    await proa("snapshot", "restore", backup, "--id", "1", "--servers", servers, "--data", data);
    {
      await using _unseen = await startNode({ id: 1, servers, data, listenService: hidden });
      await using writer = connect({ endpoints: [hidden], timeoutMs: 30_000 });
      for (const key of ["other", "app/b"]) await writer.put(key, "new");
    }
    await using _after = await startNode({ id: 1, servers, data });
    expect(Object.fromEntries((await maps.next()).value)).toEqual({ a: "good", b: "new" });
    await maps.return();
  }));

test("a disk error of a replica rejects closed, and raises no other exception", () =>
  inTempDirectory(async (directory) => {
    const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const program = `
      const { startReplica } = await import(${JSON.stringify(join(import.meta.dirname, "../../src/raft_library.ts"))});
      const machine = () => ({ apply: () => 0, query: () => 0, snapshot: () => 0, restore() {} });
      const replica = await startReplica({ id: 1, servers: "1,${addresses.join()}", data: "data", machine });
      replica.closed.catch((error) => console.log(error.code));
      while ("result" in (await replica.propose("x".repeat(500_000), { timeoutMs: 30_000 })));`;
    const script = 'trap "" XFSZ; ulimit -f 8000; exec "$0" -e "$1"';
    const finished = await run("bash", ["-c", script, process.execPath, program], { cwd: directory });
    expect(finished).toEqual({ status: 0, stdout: "DISK_FAILED\n", stderr: "" });
  }));

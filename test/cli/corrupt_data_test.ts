/** The advice of `proa node start` for a data directory that it cannot apply. */
import { expect, test } from "bun:test";
import { explainCorruption } from "../../cli/commands/node/corrupt_data.ts";
import { CorruptError } from "../../src/lib/errors.ts";
import { startReplica } from "../../src/raft_library.ts";
import { freePort } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { proa } from "./proa.ts";

test("the advice for corrupt data does not lose the keys of a single voter", () =>
  inTempDirectory((data) => {
    const error = explainCorruption(new CorruptError("entry 5 holds no valid commands"), data);
    expect(error.code).toBe("DATA_CORRUPT");
    expect(error.hint).toContain(`proa backup save rescued.snapshot --data ${data}`);
  }));

for (const [source, commands] of [
  ["log", 1],
  ["snapshot", 30],
] as const)
  test(`the directory of a proa/raft replica is recognized by its ${source}`, () =>
    inTempDirectory(async (data) => {
      const servers = `1,127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`;
      const machine = () => ({ apply: () => 0, query: () => 0, snapshot: () => 0, restore: () => undefined });
      const replica = await startReplica({ id: 1, servers, data, machine, snapshotEntries: 10 });
      for (let at = 0; at < commands; at++) await replica.propose(at);
      await replica.stop();
      const { status, stderr } = await proa(["node", "start", "--data", data]);
      expect(status).toBe(9);
      expect(stderr).toContain("belongs to a proa/raft replica");
    }));

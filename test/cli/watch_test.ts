/** `proa kv watch` against a real node: output, commands and cursors. */
import { describe, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Client } from "../../src/mod.ts";
import type { Finished } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { proa } from "./in_process.ts";
import { jsonObject, proa as executable } from "./proa.ts";
import { withSingleNode } from "../cluster/single_node.ts";

type Watch = (...args: readonly string[]) => Promise<Finished>;

/** Runs `use` with `proa kv watch` before a node that has revisions 2 to 5. */
function withNode(use: (watch: Watch, client: Client, directory: string) => Promise<void>): Promise<void> {
  return withSingleNode(async ({ endpoint, client }) => {
    await client.put("a", "1");
    await client.put("b", Uint8Array.of(9, 0xff));
    await client.put("a", "2");
    await client.delete("a");
    const watch: Watch = (...args) => {
      const run = args.includes("--exec") || args.includes("--timeout") ? executable : proa;
      return run(["kv", "watch", ...args], { env: { PROA_ENDPOINTS: endpoint } });
    };
    await inTempDirectory((directory) => use(watch, client, directory));
  });
}

describe("proa kv watch", () => {
  test("prints lines or JSON, and exits after --count events", () =>
    withNode(async (watch) => {
      expect(await watch("--from", "2", "--count", "4", "--prev")).toEqual({
        status: 0,
        stdout: "2\tput\ta\t1\n3\tput\tb\t\\x09\\xff\n4\tput\ta\t2\twas 1\n5\tdelete\ta\twas 2\n",
        stderr: "watching from revision 2\n",
      });
      const json = await watch("a", "--from", "4", "--count", "2", "--json");
      expect([json.stderr, ...json.stdout.trimEnd().split("\n").map(jsonObject)]).toEqual([
        "",
        { revision: 4, type: "put", key: "a", value: "2", create_revision: 2, mod_revision: 4, version: 2, lease: 0 },
        { revision: 5, type: "delete", key: "a", mod_revision: 5 },
      ]);
      const only = await watch("--start", "a", "--only", "delete", "--from", "1", "--count", "1", "-q");
      expect([only.stdout, only.stderr]).toEqual(["5\tdelete\ta\n", ""]);
      // With --from, the watch sends no other request that could time out first.
      const quiet = await watch("--prefix", "z", "--from", "1", "--timeout", "300ms");
      expect([quiet.status, quiet.stdout]).toEqual([124, ""]);
      expect((await watch("a", "--prefix", "b")).status).toBe(2);
    }));

  test("--initial saves the cursor if --count ends the watch with the last existing key", () =>
    withNode(async (watch, _, directory) => {
      const cursor = join(directory, "cursor");
      expect((await watch("b", "--initial", "--count", "1", "--cursor", cursor)).status).toBe(0);
      expect(jsonObject(readFileSync(cursor, "utf8"))["revision"]).toBe(5);
    }));

  test("--initial first emits the existing keys, and only once when a cursor is used", () =>
    withNode(async (watch, client, directory) => {
      await client.put("a", "3");
      const cursor = join(directory, "cursor");
      const next = (...args: readonly string[]): Promise<Finished> =>
        watch("--initial", "--cursor", cursor, "-q", ...args);
      expect((await next("--count", "1")).stdout).toBe("6\tput\ta\t3\n");
      const running = next("--count", "3", "--json");
      await until("all is shown", async () => existsSync(cursor));
      await client.delete("b");
      const events = (await running).stdout.trimEnd().split("\n").map(jsonObject);
      expect(events.map(({ revision, initial, type, key }) => [revision, initial, type, key])).toEqual([
        [6, true, "put", "a"],
        [6, true, "put", "b"],
        [7, undefined, "delete", "b"],
      ]);
      await client.put("c", "4");
      expect((await next("--count", "1")).stdout).toBe("8\tput\tc\t4\n");
      expect((await watch("--initial", "--from", "2")).status).toBe(2);
    }));

  test("a cursor resumes where the previous run ended", () =>
    withNode(async (watch, client, directory) => {
      const cursor = join(directory, "cursor");
      const next = (count: string): Promise<Finished> =>
        watch("--from", "2", "--cursor", cursor, "--count", count, "-q");
      expect((await next("1")).stdout).toBe("2\tput\ta\t1\n");
      expect(jsonObject(readFileSync(cursor, "utf8"))).toEqual({
        revision: 2,
        keys: { start: "" },
        history: expect.stringMatching(/^\w{32}\/0$/),
        lineage: expect.stringMatching(/^\w{32}$/),
      });
      expect((await next("3")).stdout).toBe("3\tput\tb\t\\x09\\xff\n4\tput\ta\t2\n5\tdelete\ta\n");
      await client.put("c", "3");
      expect((await next("1")).stdout).toBe("6\tput\tc\t3\n");
      for (const sample of ['{"revision":5}', `{"revision":5,"history":"${"0123456789abcdef".repeat(2)}/0"}`]) {
        writeFileSync(cursor, sample);
        expect((await next("1")).stdout).toBe("6\tput\tc\t3\n");
      }
      writeFileSync(cursor, `{"revision":5,"history":"${"0123456789abcdef".repeat(2)}/0","lineage":"ab"}`);
      expect((await next("1")).status).toBe(5);
      writeFileSync(cursor, "nonsense");
      const refused = await next("1");
      expect([refused.status, refused.stderr.split("\n")[0]]).toEqual([
        2,
        `proa: error: Cannot use ${cursor} as a cursor: it is not {"revision":N}`,
      ]);
    }));

  test("a watch rejects the cursor of other keys", () =>
    withNode(async (watch, _client, directory) => {
      const cursor = join(directory, "cursor");
      const next = (keys: string) => watch(...keys.split(" "), "--cursor", cursor, "--count", "1", "-q");
      writeFileSync(cursor, '{"revision":1,"keys":{"start":"a","end":"b"}}');
      for (const keys of ["--prefix b", "a", "--start a"])
        expect(await next(keys), keys).toMatchObject({ status: 2, stderr: expect.stringContaining("other keys") });
      expect((await next("--prefix a")).stdout).toBe("2\tput\ta\t1\n");
      expect((await next("--start a --end b")).stdout).toBe("4\tput\ta\t2\n");
    }));

  test("a cursor repeats a revision or an initial state that was handled only in part", () =>
    withNode(async (watch, client, directory) => {
      await client.txn({ then: ["x/1", "x/2"].map((put) => ({ put, value: "v" })) });
      await client.put("x/3", "v");
      for (const start of ["--from=6", "--initial"]) {
        const args = ["--prefix", "x/", start, "--cursor", join(directory, start)];
        for (const end of [
          ["--count=1"],
          ["--count=2", "--exec", "echo $PROA_KEY; [ $PROA_KEY = x/1 ]"],
          ["--count=1"],
        ])
          expect((await watch(...args, ...end)).stdout).toContain("x/1");
      }
    }));

  test("runs a command for each event, and the cursor does not advance past a failed event", () =>
    withNode(async (watch, _client, directory) => {
      const cursor = join(directory, "cursor");
      const script = 'cat; echo "$PROA_EVENT $PROA_REVISION $PROA_KEY ${PROA_VALUE-none}"; test "$PROA_REVISION" != 5';
      const args = ["--key-encoding", "hex", "61", "--from", "2", "--cursor", cursor, "--exec", script, "-q"];
      const first = await watch(...args);
      expect(first.status).toBe(7);
      expect(first.stdout.split("\n").filter((line) => !line.startsWith("{"))).toEqual([
        "put 2 a 1",
        "put 4 a 2",
        "delete 5 a none",
        "",
      ]);
      expect(jsonObject(first.stdout.split("\n")[0] ?? "")).toMatchObject({
        revision: 2,
        type: "put",
        key: "a",
        value: "1",
      });
      expect(first.stderr).toContain("The watch stopped: the command exited with 1 on revision 5");
      expect(jsonObject(readFileSync(cursor, "utf8"))).toEqual({
        revision: 4,
        keys: { key: "a" },
        history: expect.stringMatching(/^\w{32}\/0$/),
        lineage: expect.stringMatching(/^\w{32}$/),
      });
    }));
});

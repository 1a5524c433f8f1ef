/** What `kv revert` says when it can restore nothing, and when it must restore everything. */
import { expect, test } from "bun:test";
import { targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { commandsWith } from "./in_process.ts";

test("a revert explains that no key matches, or that the old value is compacted", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const value of [1, 2]) await proa(`proa put a ${value}`);
    for (const keys of ["--prefix b/ --rev 2", "b --rev 2", "b", "--start b --dry-run --rev 2"]) {
      expect(await proa(`proa kv revert ${keys}`)).toMatch(/no (key matches|history).*exit 5$/s);
      expect(await proa(`proa kv revert ${keys} --ignore-missing`)).not.toContain("exit");
    }
    expect(await proa("proa kv revert --prefix a --allow-unseparated-prefix --rev 3")).toBe(
      "restored 0 keys, deleted 0 rev=3\n",
    );
    await proa("proa cluster compact");
    expect(await proa("proa kv revert a")).toMatch(/Cannot revert a: .* is compacted\nhint: .*backups.*\nexit 5$/);
    expect(await proa("proa kv revert a --rev 2")).toEndWith(
      "proa cluster set shows the retention settings; to see the changes that can be undone: proa kv diff a --rev 3\nexit 5",
    );
  }));

test("each command warns of a revision above the default message limit of gRPC, and keeps it one revision", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    const warns = async (line: string, input?: string): Promise<boolean> => {
      const before = await client.revision();
      const output = await proa(`proa kv ${line}`, input);
      expect([line, await client.revision()]).toEqual([line, before + (line.includes("--dry-run") ? 0 : 1)]);
      return output.includes("gRPC");
    };
    const records = (count: number, keyBytes: number, valueBytes: number): string =>
      Array.from({ length: count }, (_, at) => ({ key: `${at}`.padEnd(keyBytes, "k"), value: "v".repeat(valueBytes) }))
        .map((record) => JSON.stringify(record))
        .join("\n");
    // Only the overhead of the events lifts these keys and values above 4 MiB.
    const dense = records(2000, 4, 2080);
    for (const flags of ["--dry-run", ""]) expect(await warns(`apply - --prefix a/ ${flags}`, dense)).toBe(true);
    expect(await warns("del --prefix a/")).toBe(false);
    for (const flags of ["--dry-run", ""]) expect(await warns(`revert --prefix a/ --rev 2 ${flags}`)).toBe(true);
    expect(await warns("apply - --prefix b/", records(2000, 4, 2000))).toBe(false);
    expect(await warns("import", records(1, 4, 4_200_000))).toBe(true);
    expect(await warns("import --quiet", records(1, 5, 4_200_000))).toBe(false);
    expect(await warns("txn", [1, 2, 3, 4, 5].map((at) => `then put ${at} ${"v".repeat(900_000)}\n`).join(""))).toBe(
      true,
    );
    const deletes = [["del --prefix c/"], ["txn", "then del-prefix c/"], ["batch", '{"op":"del","prefix":"c/"}']];
    for (const [line, input] of deletes) {
      await Promise.all(Array.from({ length: 600 }, (_, at) => client.put(`c/${at}`.padEnd(8000, "k"), "")));
      expect([line, await warns(line, input)]).toEqual([line, true]);
    }
  }));

test("an atomic revert after a hotfix names its author and writes nothing, as a reader's dry run predicts", () =>
  withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const proa = commandsWith({ env: { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s" } });
    const as = (user: string, line: string, input?: string) =>
      proa(`PROA_USER=${user}:${passwords[user]} proa ${line}`, input);
    await as("writer", "kv apply - --prefix app/", "a: v1\nb: 1\n");
    await as("writer", "kv apply - --prefix app/", "a: v2\nb: 2\nc: 2\n");
    await as("root", "put app/a s3cret");
    await as("root", "del app/b");
    const undo = "kv revert --prefix app/ --rev 2 --until 3";
    const refusal = await as("writer", undo);
    expect(refusal).toMatch(
      /^cannot revert app\/a: it was written by root at \S+ \(revision 4\)\ncannot revert app\/b: it was deleted by root/,
    );
    expect(refusal).toEndWith(`proa kv revert --prefix app/ --rev 2 ${targetFlags}\nexit 6`);
    expect(refusal).not.toContain("s3cret");
    expect(await as("reader", `${undo} --dry-run`)).toBe(refusal);
    const json = (await as("writer", `${undo} --json`)).split("\n").find((line) => line.includes("obstacles"));
    expect(JSON.parse(json).obstacles).toEqual([
      { key: "app/a", reason: "conflict", type: "put", revision: 4, author: "root", time: expect.any(String) },
      { key: "app/b", reason: "conflict", type: "delete", revision: 5, author: "root", time: expect.any(String) },
    ]);
    for (const key of ["a", "b"]) await as("root", `put app/${key} ${key === "a" ? "v1" : 1}`);
    expect(await as("reader", `${undo} --dry-run`)).toBe("0 added, 0 changed, 1 deleted\n- app/c\n");
    expect(await as("reader", `${undo} --dry-run --json`)).not.toContain("before");
    expect(await as("reader", `${undo} --dry-run --values`)).toEndWith("- app/c\n    -2\n");
    expect(await as("reader", undo)).toMatch(/role grant reading readwrite .*exit 8$/s);
    expect(await as("writer", undo)).toBe("restored 0 keys, deleted 1 rev=8\n");
    expect(await as("writer", undo)).toBe("restored 0 keys, deleted 0 rev=8\n");
  }));

test("a revert skips locks and ended leases, and fails if it can restore nothing or exceeds one revision", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const key of ["/proa/lock/job/1", "/a"]) await client.put(key, "1", { ttlMs: 600_000 });
    const undo = "proa kv revert --prefix /";
    expect(await proa(`${undo} --rev 1`)).toMatch(
      /^not reverted: .* belongs to a lock\nrestored 0 keys, deleted 1 rev=4\n$/,
    );
    for (const flags of ["--dry-run", ""])
      expect(await proa(`${undo} --rev 3 ${flags}`)).toMatch(
        /not reverted: \/a: its lease has ended\n.*--ttl.*exit 6$/s,
      );
    await client.apply("/b/", new Map(Array.from({ length: 10_000 }, (_, at) => [`${at}`, ""])));
    await client.put("/c", "1");
    const inParts = `${undo} --rev 4 --until 6 --no-atomic`;
    for (const flags of ["--dry-run", ""])
      expect(await proa(`${undo} --rev 4 ${flags}`)).toEndWith(`several revisions: ${inParts} ${targetFlags}\nexit 2`);
    expect(await client.revision()).toBe(6);
    expect(await proa(inParts)).toMatch(/^restored 0 keys, deleted 10001 rev=\d+\n$/);
  }));

test("with --no-atomic, a revert and its dry run leave out a changed key and exit with 6", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const value of [1, 2]) await client.apply("app/", { a: value, b: value });
    await client.put("app/b", "3");
    const undo = "proa kv revert --prefix app/ --rev 2 --until 3";
    for (const flags of ["--atomic --no-atomic", "--values"])
      expect(await proa(`${undo} ${flags}`)).toEndWith("exit 2");
    for (const flags of ["--dry-run", ""])
      expect(await proa(`${undo} --no-atomic ${flags}`)).toMatch(/not reverted: app\/b: .*exit 6$/s);
    expect(await proa("proa kv ls --values")).toBe("app/a\t1\napp/b\t3\n");
  }));

test("the revert of a key looks past an apply that has only adopted its value, but not past a repeated put", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    await client.apply("a/", { workers: 8 });
    await client.put("a/workers", "16");
    await client.apply("a/", { workers: 16 });
    for (const value of ["1", "2", "2"]) await client.put("b", value);
    for (const key of ["a/workers", "b"]) await proa(`proa kv revert ${key}`);
    expect([(await client.get("a/workers"))?.text, (await client.get("b"))?.text]).toEqual(["8", "2"]);
  }));

test("a refused revert names the other keys that the revert of the whole state would take back, but no value", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const value of [1, 2]) await client.apply("app/", { host: value, workers: value, pw: "old", same: 1 });
    for (const [name, value] of Object.entries({ workers: "24", pw: "s3cret", same: "1" }))
      await client.put(`app/${name}`, value);
    await client.put("app/web1", "up", { ttlMs: 600_000 });
    const undo = "proa kv revert --prefix app/ --rev 2 --until 3";
    const restore = `proa kv revert --prefix app/ --rev 2 ${targetFlags}`;
    for (const flags of ["", "--dry-run", "--json", "-q"]) {
      const refusal = await proa(`${undo} ${flags}`);
      expect(refusal).toContain(`(it reverts app/pw and deletes app/web1): ${restore}`);
      expect(refusal).not.toContain("s3cret");
    }
    await client.txn({ then: Array.from({ length: 30 }, (_, at) => ({ put: `app/k${10 + at}`, value: "" })) });
    expect(await proa(undo)).toMatch(/reverts app\/pw and deletes app\/k10, .*app\/k19 and 21 more; --dry-run lists/);
  }));

/** What `kv revert` says when it can restore nothing. */
import { expect, test } from "bun:test";
import { targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { commandsWith } from "./in_process.ts";

test("a revert explains that no key matches, or that the old value is compacted", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const value of [1, 2]) await proa(`proa put a ${value}`);
    for (const keys of ["--prefix b", "b", "--start b --dry-run"])
      expect(await proa(`proa kv revert ${keys} --rev 2`)).toMatch(/^proa: warning: nothing to revert: no key.*\n$/s);
    expect(await proa("proa kv revert --prefix a --rev 3")).toBe("restored 0 keys, deleted 0 rev=3\n");
    await proa("proa cluster compact");
    expect(await proa("proa kv revert a")).toMatch(/Cannot revert a: .* is compacted\nhint: .*backups.*\nexit 5$/);
    expect(await proa("proa kv revert a --rev 2")).toEndWith(
      `can be undone: proa kv diff a --rev 3 ${targetFlags}\nexit 5`,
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
    expect(await warns("txn", [1, 2, 3, 4, 5].map((at) => `then put ${at} ${"v".repeat(900_000)}\n`).join(""))).toBe(
      true,
    );
    const deletes = [["del --prefix c/"], ["txn", "then del-prefix c/"], ["batch", '{"op":"del","prefix":"c/"}']];
    for (const [line, input] of deletes) {
      await Promise.all(Array.from({ length: 600 }, (_, at) => client.put(`c/${at}`.padEnd(8000, "k"), "")));
      expect([line, await warns(line, input)]).toEqual([line, true]);
    }
  }));

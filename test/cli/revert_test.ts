/** What `kv revert` says when it can restore nothing. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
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
    expect(await proa("proa kv revert a --rev 2")).toEndWith("can be undone: proa kv diff a --rev 3\nexit 5");
  }));

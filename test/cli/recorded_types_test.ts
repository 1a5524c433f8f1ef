/** What `kv import`, `kv revert` and `kv history` do with the records of an apply. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

function withApplied(body: (scene) => Promise<void>): Promise<void> {
  return inTempDirectory((cwd) =>
    withSingleNode({}, async ({ client, endpoint }) => {
      await client.apply("app/", { a: "x", b: "x", db: { host: "a" }, workers: 4 });
      await body({ client, proa: commandsWith({ cwd, env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } }) });
    }),
  );
}

const importYaml = "proa kv import - --from yaml --prefix app/";

test("an import and its dry run refuse a misfit before the first write", () =>
  withApplied(async ({ proa, client }) => {
    const many = Array.from({ length: 3000 }, (_, at) => `k${at}: 1\n`).join("");
    for (const [input, cause, options] of [
      ["workers: many", "the type number", ["", "--dry-run", "--delete --allow-shrink"]],
      ["workers: {max: 8}", "app/workers is a value", ["", "--dry-run"]],
      ["db: b", "such as app/db/host", ["", "--dry-run"]],
    ] as const)
      for (const option of options) expect(await proa(`${importYaml} ${option}`, `${many}${input}\n`)).toContain(cause);
    expect(await client.revision()).toBe(2);
  }));

test("an import with --delete replaces a mapping by a value, and the reverse", () =>
  withApplied(async ({ proa }) => {
    const input = "{a: x, b: x, db: b, workers: {max: 8}}";
    expect(await proa(`${importYaml} --delete --allow-shrink`, input)).toContain(
      "imported 2 keys, skipped 2, deleted 2",
    );
  }));

test("a revert restores a lease that a put by hand could not add", () =>
  withApplied(async ({ proa, client }) => {
    await client.delete("app/a");
    const { revision } = await client.put("app/a", "leased", {
      lease: (await client.lease.grant({ ttlMs: 600_000 })).id,
    });
    await client.put("app/a", "permanent");
    await proa(`proa kv revert --prefix app/ --rev ${revision}`);
    expect((await client.get("app/a")).text).toBe("leased");
  }));

test("the history shows a change of only a type", () =>
  withApplied(async ({ proa, client }) => {
    await client.apply("app/", { a: "x", b: "x", db: { host: "a" }, workers: "4" });
    await client.put("app/a", "x");
    const text = await proa("proa kv history --prefix app/ --diff");
    expect(text).toContain("~ app/workers (number -> string)\nundo");
    expect(text).toContain("~ app/a\n    (the same value)\n");
  }));

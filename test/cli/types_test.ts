/** What the commands say about recorded types: in a plan, a diff, a revert and a refused write. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { send } from "../service/users.ts";
import { commandsWith } from "./in_process.ts";

const apply = "proa kv apply - --from yaml --prefix app/";
const first = "workers: 4\ntls: true\ndb: {host: h, user: null}\n";

test("a plan and a diff name changed types and nulls without their values, and a revert takes them back", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    await proa(apply, first);
    const second = 'workers: "4"\ntls: null\ndb/host: h\nextra: null\n';
    const listed = [
      "~ app/db/host (other nesting)",
      "- app/db/user (null)",
      "+ app/extra (null)",
      "- app/tls (boolean -> null)",
      "~ app/workers (number -> string)\n",
    ].join("\n");
    const plan = await proa(`${apply} --dry-run --exit-code`, second);
    expect(plan).toContain(`${listed}would add 1, change 2, delete 2 rev=2\n`);
    expect(plan).toMatch(/5 keys differ from the input.*exit 7$/s);
    await proa(apply, second);
    expect(await proa("proa kv diff --prefix app/ --rev 2 --keys-only")).toEndWith(listed);
    const { changes } = JSON.parse(await proa("proa kv diff app/workers --json --quiet"));
    expect(changes).toMatchObject([{ type: "changed", before_type: "number", after_type: "string" }]);
    expect(await proa("proa kv revert --prefix app/ --rev 2 --dry-run")).toContain(
      "~ app/workers (string -> number)\n",
    );
    expect(await proa("proa kv revert --prefix app/ --rev 2")).toStartWith("restored 4 keys, deleted 1 rev=4\n");
    expect(await proa(`${apply} --dry-run --exit-code`, first)).not.toContain("exit");
  }));

test("the diff of a key passes over the applies that have only written it again", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const values of [{ a: 1 }, { a: 2 }, { a: 2, b: null }, { a: 2, c: null }]) await client.apply("app/", values);
    expect(await proa("proa kv diff app/a")).toEndWith("~ app/a\n    -1\n    +2\n");
  }));

test("each command that writes by hand refuses a value of another type", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    await proa(apply, first);
    await client.delete("app/tls");
    for (const [line, input] of [
      ["put app/workers many"],
      ["incr app/tls"],
      ["txn", "then put app/workers many\n"],
      ["batch", "put app/workers many\n"],
      ["import - --from yaml --prefix app/", "workers: many\n"],
    ])
      expect(await proa(`proa kv ${line}`, input)).toMatch(
        /Cannot (?:put|import) app\/\w+: .* type .*to change the type.*exit 2$/s,
      );
    expect(await client.revision()).toBe(3);
  }));

test("a transaction over HTTP sets and removes types, and rejects a malformed one", () =>
  withSingleNode(async ({ url, client }) => {
    await client.apply("app/", { a: 1, b: 1 });
    const txn = (...types: object[]) =>
      send(url, "POST /v1/txn", { body: { then: [{ op: "put", key: "app/a", value: "many" }], types } });
    const types = [
      { key: "app/a", type: "string" },
      { key: "app/c/d", type: "null", slashes: [0] },
    ];
    expect((await txn(...types, { key: "app/b", type: "text" })).answer.results).toEqual([
      { op: "put", mod_revision: 3 },
    ]);
    expect((await send(url, "GET /v1/types?prefix=app/")).answer).toEqual({ revision: 3, types, more: false });
    expect((await send(url, "GET /v1/types?prefix=app/&revision=2")).answer.types).toHaveLength(2);
    for (const wrong of [
      { type: "int" },
      { slashes: [1, 0] },
      { slashes: [70_000] },
      { numbers: ["1"] },
      { key: "" },
      { x: 1 },
    ])
      expect((await txn({ ...types[0], ...wrong })).status).toBe(400);
  }));

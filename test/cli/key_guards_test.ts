/** What the commands for keys refuse, and when they fail although no request has failed. */
import { expect, test } from "bun:test";
import { kvCommand } from "../../cli/commands/kv/hints.ts";
import type { Client } from "../../src/client/client.ts";
import { hintText } from "../../src/lib/errors.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { commandsWith } from "./in_process.ts";

function withCommands(body: (proa: ReturnType<typeof commandsWith>, client: Client) => Promise<void>): Promise<void> {
  return withSingleNode(({ endpoint, client }) =>
    body(commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } }), client),
  );
}

test("a delete or a revert with an empty prefix or start needs --allow-empty-prefix", () =>
  withCommands(async (proa, client) => {
    for (const [line, input] of [
      ["del --prefix '' --yes"],
      ["del --start '' --end z"],
      ["revert --prefix '' --rev 1 --yes"],
      ["revert --start '' --rev 1"],
      ["txn", 'then del-prefix ""\n'],
      ["txn", '{"compare":[{"key":"keep","exists":false}],"else":[{"op":"del","start_b64":""}]}'],
      ["batch", '{"op":"del","prefix":""}\n'],
      ["batch", '{"op":"del","start":"","end":"z"}\n'],
    ]) {
      const { revision } = await client.put("keep", "1");
      expect(await proa(`proa kv ${line}`, input), line).toMatch(/hint: add --allow-empty-prefix.*exit 2$/s);
      if (input === undefined) expect(await proa(`proa kv ${line} --dry-run`), line).toEndWith("exit 2");
      expect(await client.revision(), line).toBe(revision);
      expect(await proa(`proa kv ${line} --allow-empty-prefix`, input), line).not.toContain("exit");
      expect(await client.get("keep"), line).toBeNull();
    }
    const { undo } = JSON.parse(await proa("proa kv history --prefix '' --json")).revisions[0];
    expect(await proa(undo)).toStartWith("restored 1 keys");
  }));

test("a delete or a revert with a prefix that lacks a separator needs --allow-unseparated-prefix", () =>
  withCommands(async (proa, client) => {
    for (const [line, input] of [
      ["del --prefix web"],
      ["del web --prefix"],
      ["del --prefix 776562 --key-encoding hex"],
      ["revert --prefix web --rev 1"],
      ["txn", "then del-prefix web\n"],
      ["txn", '{"compare":[{"key":"webhooks/a","exists":false}],"else":[{"op":"del","prefix_b64":"d2Vi"}]}'],
      ["batch", '{"op":"del","prefix":"web"}\n'],
    ]) {
      const { revision } = await client.put("webhooks/a", "1");
      expect(await proa(`proa kv ${line}`, input), line).toMatch(/hint: .*--allow-unseparated-prefix.*exit 2$/s);
      expect(await client.revision(), line).toBe(revision);
      expect(await proa(`proa kv ${line} --allow-unseparated-prefix`, input), line).not.toContain("exit");
      expect(await client.get("webhooks/a"), line).toBeNull();
    }
    for (const keys of ["web", "776562 --key-encoding hex"]) {
      await client.put("webhooks/a", "1");
      const { undo } = JSON.parse(await proa(`proa kv history --prefix ${keys} --json`)).revisions[0];
      expect(await proa(undo)).toStartWith("restored 0 keys, deleted 1");
    }
    for (const keys of ["session-", "user:", "7765622f --key-encoding hex", "web%2F --key-encoding percent"])
      expect(await proa(`proa kv del --ignore-missing --prefix ${keys}`), keys).not.toContain("exit");
  }));

test("a value after -- names no file, and a suggested put still reads its file for a key with a leading dash", () =>
  withCommands(async (proa, client) => {
    for (const value of [`@${import.meta.path}`, "@alice", "--"])
      for (const words of ["put -- k", "kv put k --", "put k -m why --"]) {
        expect(await proa(`proa ${words} '${value}'`, "stdin")).toStartWith("ok");
        expect((await client.get("k"))?.text).toBe(value);
      }
    await proa("proa put -- k -", "stdin");
    expect((await client.get("k"))?.text).toBe("stdin");
    await proa(hintText([kvCommand("put", { key: "-k" }, [], [`@${import.meta.path}`])]));
    expect((await client.get("-k"))?.text).toStartWith("/** What the commands");
  }));

test("a transaction whose condition is false exits with 6 unless it has an else branch", () =>
  withCommands(async (proa) => {
    const guarded = "if exists a\nthen put a 1\n";
    for (const input of [guarded, '{"compare":[{"key":"a","exists":true}],"then":[{"op":"del","key":"a"}]}'])
      expect(await proa("proa kv txn --json", input)).toMatch(/"applied":"no".*exit 6$/s);
    expect(await proa("proa kv txn", `${guarded}else get a\n`)).toBe("else rev=1\nget\n");
    expect(await proa("proa kv txn --must", `${guarded}else get a\n`)).toEndWith("exit 6");
    expect(await proa("proa kv txn", "if none\nthen put a 1\n")).toEndWith("exit 2");
  }));

test("the dry run of a delete exits as the delete does", () =>
  withCommands(async (proa, client) => {
    await client.put("a", "1");
    for (const [line, exit] of Object.entries({ b: 5, "--prefix b/": 5, "a --if-rev 7": 6, "b --if-rev 2": 6 }))
      for (const flag of ["--dry-run", ""]) expect(await proa(`proa del ${line} ${flag}`)).toEndWith(`exit ${exit}`);
    expect(await proa("proa del b --dry-run --ignore-missing")).toBe("would delete 0 keys\n");
    expect(await proa("proa del a --dry-run --if-rev 2")).toBe("would delete 1 keys\na\n");
  }));

test("a flag that another flag would void is rejected", () =>
  withCommands(async (proa) => {
    for (const line of ["del a --if-rev 2 --ignore-missing", "get --prefix a/ --raw"])
      expect(await proa(`proa ${line}`)).toEndWith("exit 2");
  }));

test("the undo in the history of a folder or a key reverts the whole apply", () =>
  withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const env = { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s" };
    for (const user of ["root", "writer"]) {
      const proa = commandsWith({ env: { ...env, PROA_USER: `${user}:${passwords[user]}` } });
      const apply = (value: string) => proa("proa kv apply - --prefix app/", `db: {host: ${value}}\nport: ${value}\n`);
      for (const keys of ["--prefix app/db/", "app/db/host --diff"]) {
        await apply("old");
        await apply("new");
        const { undo } = JSON.parse(await proa(`proa kv history ${keys} --json`)).revisions[0];
        expect(undo).toContain("--prefix app/ --rev");
        await proa(`${undo} --as-deployment`);
        expect(await proa("proa ls app/ --values")).toBe("app/db/host\told\napp/port\told\n");
      }
    }
  }));

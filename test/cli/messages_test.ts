/** `--message` on the commands that write keys, where the message is shown, and the hotfixes in a plan. */
import { expect, test } from "bun:test";
import { targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

function withCommands(body: (scene) => Promise<void>): Promise<void> {
  return inTempDirectory((cwd) =>
    withSingleNode({}, (node) => {
      const env = { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s", PROA_EDITOR: "echo edited >" };
      return body({ client: node.client, proa: commandsWith({ cwd, env }) });
    }),
  );
}

const withoutTimes = (text) => text.replaceAll(/ at \d{4}-\S+/g, "");
const apply = "proa kv apply - --prefix app/";

test("each command records its message, and the history shows it as one line of text", () =>
  withCommands(async ({ proa, client }) => {
    await proa(`${apply} -m apply`, "a: one\nb: 1\n");
    await proa("proa put app/a 2 --message put");
    await proa("proa kv edit app/a --message edit");
    await proa("proa kv del app/a --message key");
    await proa("proa kv del --prefix app/ --message range");
    await proa("proa kv revert --prefix app/ --rev 2 --message revert");
    const { revisions } = JSON.parse(await proa("proa kv history --prefix app/ --json"));
    expect(revisions.map(({ message }) => message)).toEqual(["revert", "range", "key", "edit", "put", "apply"]);
    expect(revisions.filter(({ deployment }) => deployment).map(({ revision }) => revision)).toEqual([2]);

    await client.put("k", "1");
    await client.put("k", "2", { message: 'a "b"\n\t\x1b[2J' });
    const undo = (revision) =>
      `proa kv revert --prefix k --allow-unseparated-prefix --rev ${revision - 1} --until ${revision} ${targetFlags}`;
    const quoted = String.raw`"a \"b\"\x0a\x09\x1b[2J"`;
    const [note, ...lines] = (await proa("proa kv history --prefix k")).trimEnd().split("\n");
    expect(note).toStartWith("some revisions have a message");
    expect(lines.map((line) => line.split("\t").slice(5))).toEqual([[undo(9)], [undo(8)]]);
    expect(await proa("proa kv history k --diff")).toContain(`(no author)  ${quoted}\n`);
    expect(await proa("proa kv history k")).toMatch(/^9\tput\t2\t\S+\t-\n8\tput\t1\t\S+\t-\n$/);
  }));

test("a long or repeated message is a usage error, and an empty one is no message", () =>
  withCommands(async ({ proa, client }) => {
    for (const option of [`--message ${"é".repeat(257)}`, "-m a -m b"])
      expect(await proa(`proa put k v ${option}`)).toEndWith("exit 2");
    expect(await client.revision()).toBe(1);
    expect(await proa("proa put k v -m ''")).toBe("ok rev=2\n");
    expect(await proa("proa kv history k --json")).not.toContain('"message":"');
  }));

test("a plan names a hotfix on stderr, and an apply keeps it until the input has it", () =>
  withCommands(async ({ proa }) => {
    await proa(apply, "pool: 10\nlog: info\n");
    await proa("proa put app/pool 50 -m INC-7");
    const input = "pool: 10\nlog: warn\n";
    const write = 'app/pool was written (revision 3): "INC-7"\n';
    const plan = "~ app/log\n~ app/pool\nwould add 0, change 2, delete 0 rev=3\n";
    const named = `hotfix: ${write}`;
    expect(withoutTimes(await proa(`${apply} --dry-run --quiet`, input))).toStartWith(named);
    expect(withoutTimes(await proa(`${apply} --if-rev 2`, input))).toStartWith(write);
    const refused = withoutTimes(await proa(`${apply} --fail-on-hotfix`, input));
    expect(refused).toStartWith(`${named}proa: error: Cannot apply: it would take back 1 key that was changed`);
    expect(refused).toEndWith("to overwrite them\nexit 6");
    expect(await proa(`${apply} --fail-on-hotfix --dry-run --exit-code`, input)).toEndWith(`${plan}exit 6`);
    const hotfix = {
      type: "put",
      key: "app/pool",
      revision: 3,
      author: null,
      time: expect.any(String),
      message: "INC-7",
    };
    for (const options of ["--dry-run", "--fail-on-hotfix", "--fail-on-hotfix --dry-run"]) {
      const json = /^\{"(?:dry_run|revision)".*/m.exec(await proa(`${apply} --json ${options}`, input))[0];
      expect(JSON.parse(json)).toMatchObject({ revision: 3, hotfixes: [hotfix] });
    }
    expect(await proa(`${apply} --fail-on-hotfix`, "pool: 50\nlog: info\n")).toBe(
      "wrote the same values again, so that they count as deployed: app/pool\nno changes rev=4 deployment=2\n",
    );
    expect(await proa(`${apply} --fail-on-hotfix --quiet`, input)).toBe("");
  }));

test("a revert is a hotfix unless it is part of a deployment, and a refused revert shows the message in its way", () =>
  withCommands(async ({ proa }) => {
    await proa(apply, "a: 1\n");
    await proa(apply, "a: 2\n");
    await proa("proa kv revert --prefix app/ --rev 2 --until 3 --atomic --as-deployment");
    expect(await proa(`${apply} --fail-on-hotfix --quiet`, "a: 3\n")).toBe("");
    await proa("proa kv revert --prefix app/ --rev 4 --until 5 --atomic -m rollback");
    expect(await proa(`${apply} --fail-on-hotfix`, "a: 3\n")).toEndWith("exit 6");
    expect(withoutTimes(await proa("proa kv revert --prefix app/ --rev 1 --until 3"))).toStartWith(
      'cannot revert app/a: it was written (revision 6): "rollback"\n',
    );
  }));

test("an adoption leaves alone a key whose record has a condition", () =>
  withCommands(async ({ proa, client }) => {
    await client.put("app/a", "hotfix");
    await proa(`${apply} --fail-on-hotfix`, '{"key":"a","value":"first","if_absent":true}\n');
    expect(await client.get("app/a")).toMatchObject({ text: "hotfix", modRevision: 2 });
  }));

test("an adoption that exceeds one revision counts the remaining keys", () =>
  withCommands(async ({ proa, client }) => {
    const names = Array.from({ length: 10_002 }, (_, at) => `k${at}`);
    await client.txn({ then: names.map((name) => ({ put: `app/${name}`, value: "1" })) }, { large: true });
    const adopt = () => proa(apply, names.map((name) => `${name}=1\n`).join(""));
    expect(await adopt()).toStartWith("2 unchanged keys count as hotfixes");
    expect(await adopt()).toStartWith("wrote the same values again");
  }));

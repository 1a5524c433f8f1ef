/** At a terminal, a command that cannot be undone asks first, and changes nothing unless the answer is yes. */
import { expect, test } from "bun:test";
import { retentionQuestion } from "../../cli/commands/cluster/setting_text.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { Terminal, withDemo } from "./local_demo.ts";

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(
  `commands that cannot be undone ask at a terminal${leftOut(noTerminal)}`,
  () =>
    withDemo(async (demo) => {
      /** Runs `line` at a terminal, and types each reply after its prompt has appeared. */
      const converse = async (line: string, ...dialogue: readonly (readonly [prompt: string, reply: string])[]) => {
        const terminal = new Terminal(demo, line);
        for (const [prompt, reply] of dialogue) {
          await until(`${line} to ask ${prompt}`, () => terminal.output.includes(prompt));
          await terminal.type(`${reply}\r`);
        }
        return { status: await terminal.ended, output: terminal.output };
      };
      for (const line of ["demo up", "put a 1", "put a 2", "user add ada --no-password", "lease grant 1h --id 7"])
        expect((await demo.proa(line)).status).toBe(0);
      const state = (): Promise<unknown> =>
        Promise.all(["cluster members", "cluster set", "user ls", "kv history a"].map((line) => demo.json(line)));
      const before = await state();
      for (const [line, question] of [
        ["cluster set 3", "permanently, leaving the voters 3? [y/N]"],
        ["cluster remove 2", "Remove node 2 (127.0.0.1:"],
        ["cluster compact", "Discard the history of the space default"],
        ["cluster set history_bytes=1MiB", "Lower history_bytes from 256MiB to 1MiB"],
        ["user rm ada", "Delete the user ada"],
        ["lease revoke 7", "Revoke the lease 7"],
        ["demo down --wipe", "Delete the demo"],
      ] as const)
        expect([line, (await converse(line, [question, "n"])).status]).toEqual([line, 2]);
      expect(await state()).toEqual(before);

      for (const line of ["cluster set-voters 1,2,3", "cluster remove 2 --dry-run", "lease revoke 7 --yes"])
        expect([line, (await converse(line)).status]).toEqual([line, 0]);
      expect((await converse("cluster set history_bytes=1GiB")).output).toContain("history_bytes=1GiB");
      expect(await demo.proa("cluster set history_bytes=1MiB -q")).toMatchObject({ status: 0, stdout: "" });
      const afterPassword = await converse("user rm ada --user root", ["password of root", "pw"], ["[y/N]", "y"]);
      expect(afterPassword.output).toContain("ok deleted user ada");

      // The removed nodes keep running, but doctor does not count them, and a start does not wait for them.
      expect((await converse("cluster set 3", ["[y/N]", "y"])).status).toBe(0);
      expect((await demo.proa("doctor")).stderr).not.toContain("3 of 1");
      expect((await demo.proa("demo up")).status).toBe(0);
    }),
  60_000,
);

test("only a lower retention needs confirmation", () => {
  const current = { history_revisions: 100, backup_keep: 24, request_answers: 500 };
  for (const changes of [
    { history_revisions: 100 },
    { backup_keep_daily: 7 },
    { request_answers: 5 },
    { history_age: "none" },
    { history_age: "1h" },
  ])
    expect(retentionQuestion(current, changes)).toBe(null);
  expect(retentionQuestion({ ...current, history_age: "1h" }, { backup_keep: 2, history_age: "none" })).toBe(
    "Lower history_age from 1h to none and backup_keep from 24 to 2, and discard the history and backups beyond that?",
  );
});

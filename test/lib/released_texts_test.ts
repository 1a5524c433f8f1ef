/** Errors and alarms of released nodes yield the same facts as those of current nodes. */
import { expect, test } from "bun:test";
import { causeOfAlarm } from "../../src/lib/alarms.ts";
import { errorFromJson } from "../../src/lib/errors.ts";

const hints: readonly (readonly [hint: string, commands: readonly (readonly string[])[]])[] = [
  ["try again, or see proa cluster status", [["cluster", "status"]]],
  ["synchronize the clocks with NTP; proa doctor shows the difference", [["doctor"]]],
  ["see the key's current value and revision: proa kv get --json KEY", [["kv", "get", "--json", "KEY"]]],
  [
    "proa space ls, or: proa space create NAME",
    [
      ["space", "ls"],
      ["space", "create", "NAME"],
    ],
  ],
  [
    "root can grant it through a new role: proa role add ada && proa role grant ada read 'it'\\''s && proa doctor' --user root",
    [
      ["role", "add", "ada"],
      ["role", "grant", "ada", "read", "it's && proa doctor", "--user", "root"],
    ],
  ],
  ["root can grant it: proa role grant app read --prefix ''", [["role", "grant", "app", "read", "--prefix", ""]]],
  ["use the same version of proa as the leader", []],
];

for (const [hint, commands] of hints) {
  test(`the commands are found in the hint: ${hint}`, () => {
    const error = errorFromJson({ error: { code: "FORBIDDEN", message: "m", hint } }, { code: "INTERNAL" });
    expect(error?.hint).toBe(hint);
    expect(error?.hintParts.flatMap((part) => (typeof part === "string" ? [] : [part.command.slice(1)]))).toEqual(
      commands,
    );
  });
}

test("the cause of an alarm comes from its field, or else from the text of a released node", () => {
  const alarm = {
    kind: "NOMEMORY",
    node: 1,
    message: "node 1 is low on memory (limit 64 MiB): the process uses 70 MiB",
  } as const;
  expect(causeOfAlarm(alarm)).toBe("process_too_large");
  expect(causeOfAlarm({ ...alarm, cause: "data_too_large" })).toBe("data_too_large");
});

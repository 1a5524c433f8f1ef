/** The changes of users and roles that must fail, because a name or a prefix is not what the administrator meant. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { commandsWith, proa } from "./in_process.ts";

test("a grant with an empty prefix or start needs --allow-empty-prefix", () =>
  withSingleNode(async ({ endpoint }) => {
    const run = (...words: string[]) => proa([...words, "-e", endpoint]);
    await run("role", "add", "app");
    const targets = [
      ["--prefix", ""],
      ["", "--prefix"],
      ["", "m"],
    ];
    for (const keys of targets) {
      const { status, stderr } = await run("role", "grant", "app", "read", ...keys);
      expect([keys, status, stderr]).toEqual([keys, 2, expect.stringContaining("--allow-empty-prefix")]);
    }
    expect(JSON.parse((await run("role", "show", "app", "--json")).stdout).rights).toEqual([]);
    for (const keys of targets)
      expect((await run("role", "grant", "app", "read", ...keys, "--allow-empty-prefix")).status).toBe(0);
    expect((await run("role", "revoke", "app", "--prefix", "")).status).toBe(0);
  }));

test("a grant with a prefix that lacks a separator needs --allow-unseparated-prefix, which a suggested grant has", () =>
  withSingleNode({ hasFastPasswords: true }, async (single) => {
    await enableUsers(single);
    const as = (user: "root" | "writer") =>
      commandsWith({ env: { PROA_ENDPOINTS: single.endpoint, PROA_USER: user, PROA_PASSWORD: passwords[user] } });
    const [root, writer] = [as("root"), as("writer")];
    for (const keys of ["web --prefix", "--prefix web", "--prefix 776562 --key-encoding hex"])
      expect(await root(`proa role grant writing read ${keys}`)).toMatch(/--allow-unseparated-prefix.*exit 2$/s);
    expect(await root("proa role grant writing read user: --prefix")).toStartWith("ok");
    const [grant] = /proa role grant .*/.exec(await writer("proa ls web"));
    expect(await root(grant)).toStartWith("ok");
    expect(await writer("proa ls web")).not.toContain("exit");
    expect(await root("proa role revoke writing web --prefix")).toStartWith("ok");
  }));

test("a mistyped user, role, permission or space fails", () =>
  withSingleNode(async ({ endpoint }) => {
    const run = (line: string) => proa([...line.split(" "), "-e", endpoint]);
    for (const line of [
      "role add app",
      "role add other",
      "role grant app read a/ --prefix",
      "user add ada --no-password",
    ])
      expect((await run(line)).status).toBe(0);
    const accepted: string[] = [];
    for (const line of [
      ...["user rm adda --yes", "user passwd adda --no-password", "user add bob --no-password --role ap"],
      ...[
        "user grant adda app",
        "user grant ada ap",
        "user revoke adda app",
        "user revoke ada ap",
        "user revoke ada other",
      ],
      ...["role rm ap --yes", "role grant ap read a", "role revoke ap a/ --prefix", "role revoke app b/ --prefix"],
      ...["role revoke app a/", "role revoke app --lock a", "role revoke app a/ --prefix --space typo"],
    ])
      if ((await run(line)).status === 0) accepted.push(line);
    expect(accepted).toEqual([]);
  }));

test("a grant takes no access away without --replace", () =>
  withSingleNode(async ({ endpoint }) => {
    const run = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    await run("proa role add app");
    await run("proa space create other");
    for (const [words, isAccepted, access] of [
      ["read a/ --prefix", true, "read"],
      ["read a/ --prefix", true, "read"],
      ["write a/ --prefix", false, "read"],
      ["write a/ a0", false, "read"],
      ["write a/ --prefix --space other", true, "read"],
      ["write a/b", true, "read"],
      ["readwrite a/ --prefix", true, "readwrite"],
      ["read a/ --prefix", false, "readwrite"],
      ["write a/ --prefix --replace", true, "write"],
    ] as const) {
      const said = await run(`proa role grant app ${words}`);
      expect(said, words).toMatch(isAccepted ? /^ok/ : /would replace.*--replace.*exit 6$/s);
      const { rights } = JSON.parse(await run("proa role show app --json"));
      expect(rights, words).toContainEqual({ space: "default", access, prefix: "a/" });
    }
  }));

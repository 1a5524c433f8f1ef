/** docs/reference/cli.md matches the command table, and the other pages use only valid commands. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { commands } from "../../cli/commands/index.ts";
import { kebabCase } from "../../cli/parser/command.ts";
import { cliManual, manualPath } from "../../scripts/generate_cli_docs.ts";
import { settingsManual, settingsPath } from "../../scripts/settings_page.ts";
import { commandProblem, commandsOf } from "../helpers/command_problem.ts";

test("docs/reference/cli.md is up to date (regenerate with npm run docs)", () => {
  expect(readFileSync(manualPath, "utf8") === cliManual()).toBe(true);
});

test("docs/reference/settings.md is up to date (regenerate with npm run docs)", () => {
  expect(readFileSync(settingsPath, "utf8") === settingsManual()).toBe(true);
});

test("every command in the README and the manual is a valid proa command", () => {
  const folder = dirname(dirname(manualPath));
  const pages = readdirSync(folder, { recursive: true }).filter(
    (name) => name.endsWith(".md") && !/(cli|recipes)\.md$/.test(name), // manual_test.ts runs the recipes in a shell
  );
  const lines = [join("..", "README.md"), ...pages].flatMap((name) =>
    commandsOf(readFileSync(join(folder, name), "utf8")).map((line) => ({ name, line })),
  );
  expect(lines.length).toBeGreaterThan(50);
  const problems = lines.flatMap(({ name, line }) => {
    const problem = commandProblem(line);
    return problem === null ? [] : [`${name}: proa ${line}: ${problem}`];
  });
  expect(problems).toEqual([]);
});

test("no block for users has a comment, which zsh would take for arguments when the block is pasted", () => {
  const folder = dirname(dirname(manualPath));
  const pages = readdirSync(folder, { recursive: true }).filter((name) => /^(?!internals).*(?<!cli)\.md$/.test(name));
  const blocks = pages.flatMap((name) => readFileSync(join(folder, name), "utf8").match(/^```sh\n[^]*?^```/gm) ?? []);
  expect(blocks.length).toBeGreaterThan(50);
  expect(blocks.filter((block) => / # /.test(block))).toEqual([]);
});

test("the reference names every option, and describes the settings of a node once", () => {
  const manual = cliManual();
  const sections = manual.split(/^### proa /m);
  for (const { path, options } of commands) {
    const section = sections.find((text) => text.startsWith(`${path.join(" ")}\n`)) ?? "";
    const absent = Object.keys(options).filter((name) => !section.includes(`--${kebabCase(name)}`));
    expect([path, section.includes("- All settings") ? [] : absent]).toEqual([path, []]);
  }
  expect([manual, settingsManual()].map((page) => page.split("`--election-timeout ").length - 1)).toEqual([0, 1]);
});

test("the help of backup restore begins with the procedure of the runbook", () => {
  const { description = "", examples } = commands.find(({ path }) => path.join(" ") === "backup restore");
  const runbook = readFileSync(join(dirname(manualPath), "../operating/recovery.md"), "utf8");
  const [restore, start] = commandsOf(runbook.slice(runbook.indexOf("## Restore a backup")));
  expect(restore).toMatch(/^backup restore \S+$/);
  expect(examples[0].command).toMatch(/^proa backup restore \S+$/);
  expect(description.split(". ")[0]).toEndWith(`proa ${start.replace("host-a --detach", "HOST")}`);
});

/** Types the guide to configuration from git, in a repository that reaches the cluster only by PROA_CONNECTION. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { consoleBlocks, stepsOf } from "./console_blocks.ts";
import { hostsTest } from "./host_network.ts";
import { type Reader, withReader } from "./reader.ts";

const root = join(import.meta.dirname, "../..");
const guide = readFileSync(join(root, "docs/guides/configuration.md"), "utf8");
const blocksOf = (language: string): readonly string[] =>
  [...guide.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\``, "gm"))].map(([, text = ""]) => text);

/** The job shares the network of the node, but has its own home directory. */
const jobSetup = `node_home=$HOME && mkdir ~/job && export HOME=~/job TZ=UTC && git init -q ~/app
  cp -R examples/configuration ~/app/config && cd ~/app
  git config user.name ada && git config user.email ada@example.org
  ssh() { HOME=$node_home env -u PROA_CONNECTION "\${@:2}"; }`;

test("the guide shows the files of the example", () => {
  const files = ["defaults.yaml", "production.yaml"].map((name) => join(root, "examples/configuration", name));
  expect(blocksOf("yaml")).toEqual(files.map((file) => readFileSync(file, "utf8")));
});

hostsTest(
  "configuration goes from a pull request to production and back, and a program reads it",
  ["script", "git", "age"],
  ["host-a"],
  (hostOf) =>
    withReader(
      () => hostOf("host-a"),
      async (reader) => {
        await reader.follow({ host: "host-a", line: "proa node start --init --advertise host-a --detach", shown: "" });
        await reader.follow({ host: undefined, line: jobSetup, shown: "" });
        const steps = stepsOf(consoleBlocks(guide));
        expect(steps.length).toBeGreaterThan(15);
        for (const step of steps) {
          const shown = await withCurrentCommits(reader, step.shown);
          expect(await reader.follow({ ...step, shown })).not.toMatch(/(first|second)-secret/);
        }
        expect(await reader.type("git status --short")).toEqual({ status: 0, output: "" });
        await runProgram(reader, join(hostOf("host-a").home, "job"));
      },
    ),
);

/** The hash of a commit differs in each run, because the encrypted file does. The guide shows the subject after it. */
async function withCurrentCommits(reader: Reader, shown: string): Promise<string> {
  const commit = /\b[\da-f]{12} ([^"]+)/g;
  if (shown.match(commit) === null) return shown;
  const { output } = await reader.type("git --no-pager log --abbrev=12 --format='%h %s'");
  return shown.replaceAll(commit, (text, subject) => output.split("\n").find((line) => line.endsWith(subject)) ?? text);
}

/** Runs the guide's program until its first line, which the comment in the program predicts. */
async function runProgram(reader: Reader, home: string): Promise<void> {
  const [program = ""] = blocksOf("ts");
  const source = program
    .replace('"proa"', JSON.stringify(join(root, "src/mod.ts")))
    .replace('"zod"', JSON.stringify(join(root, "node_modules/zod/index.js")));
  writeFileSync(join(home, "program.ts"), source);
  const { output } = await reader.type(`head -n 1 <(${process.execPath} --no-install ~/program.ts 2>&1)`);
  expect(output).toBe(`${/\); \/\/ (.*)/.exec(program)?.[1]}\n`);
}

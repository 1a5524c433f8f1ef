/** The output and exit status of every subcommand in a shell, and of every route through curl. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { commands } from "../../cli/commands/index.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { buildJitBinary, lazyModules } from "../../scripts/build.ts";
import { routesWith } from "../../src/protocols/rest/routes.ts";
import { proaBinary } from "../helpers/binary.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { play, stepsOf, transcripts } from "./transcript.ts";

const [binary, jitBinary] = [proaBinary(), buildJitBinary()];

/** The executable contains these modules but cannot load them: Bun has its own bcrypt. */
const unreachable = ["node_modules/bcryptjs/index.js"];
/** The AWS SDK loads its credential providers itself. */
const exemptModule = /^node_modules\/@(aws-sdk|smithy)\//;
const formatOptions: Readonly<Record<string, string>> = { "kv import": "from", "kv export": "format" };

async function expectTranscriptsToHold(program: string, env = {}): Promise<void> {
  expect((await Promise.all(transcripts.map((name) => play(name, [program], env)))).flat()).toEqual([]);
}

if (binary !== jitBinary) test("the transcripts hold", () => expectTranscriptsToHold(binary));

// Only this build can list the modules that it has loaded.
test("the transcripts hold on the JIT, and run every command, format and lazily loaded module", () =>
  inTempDirectory(async (directory) => {
    const env = { TEST_PROA_COVERAGE_FILE: join(directory, "coverage") };
    await expectTranscriptsToHold(jitBinary, env);
    const covered = new Set(readFileSync(env.TEST_PROA_COVERAGE_FILE, "utf8").trim().split("\n").flatMap(coveredBy));
    const uses = commands.flatMap(({ path, options }) => {
      const name = path.join(" ");
      return [name, ...(options[formatOptions[name] ?? ""]?.words ?? []).map((format) => `${name} ${format}`)];
    });
    expect(uses).toEqual(expect.arrayContaining(["kv import properties", "kv export yaml"]));
    const unloaded = lazyModules().filter(({ source, chunk }) => !covered.has(chunk) && !exemptModule.test(source));
    const untested = [...uses.filter((use) => !covered.has(use)), ...unloaded.map(({ source }) => source).sort()];
    expect(untested, "add a step for each to test/e2e/other_verbs.txt").toEqual(unreachable);
  }));

/** The chunks that a process loaded and, if it succeeded or served until SIGTERM, its command and format. */
function coveredBy(line: string): readonly string[] {
  const { args, status, modules } = JSON.parse(line) as { args: string[]; status: number; modules: string[] };
  const chunks = modules.map((path) => basename(path));
  const invocation = status === 0 || status === 143 ? parseCommandLine(args, commands) : null;
  if (invocation?.kind !== "run") return chunks;
  const name = invocation.command.path.join(" ");
  return [...chunks, name, `${name} ${String(invocation.input.options[formatOptions[name] ?? ""])}`];
}

test("every method of every route is covered by test/e2e/routes.txt", () => {
  const steps = stepsOf(readFileSync(join(import.meta.dirname, "routes.txt"), "utf8"));
  const lines = steps.flatMap(({ command }) => command.split(/\n|; | \| /));
  const served = routesWith().flatMap(({ path, methods }) => Object.keys(methods).map((method) => ({ path, method })));
  expect(served.filter(({ path, method }) => !lines.some((line) => asks(line, method, path)))).toEqual([]);
});

/** Whether a command of the shell sends such a request by curl. */
function asks(line: string, method: string, path: string): boolean {
  const [, target = ""] = /"\$URL(\/[^"?]*)/.exec(line) ?? [];
  const pattern = path.split(/\{[^}]*\}/).map((part) => part.replaceAll(".", "\\."));
  const isThere = new RegExp(`^${pattern.join("[^?]+")}$`).test(target);
  const typed = / -X ([A-Z]+)( |$)/.exec(line)?.[1];
  return isThere && (typed ?? (/ -d | --data/.test(line) ? "POST" : "GET")) === method;
}

/** Runs one released test file, and decides whether its exceptions explain exactly what failed. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";
import { applyEdit } from "../mutants/plant.ts";
import { withCheckout } from "./checkout.ts";
import type { Exception } from "./exceptions.ts";

/** A test that spins in virtual time never reaches its own timeout. */
const fileTimeoutMs = 30 * 60_000;

/** A test with an exception fails midway, and can leave detached nodes behind. */
const contained = join(import.meta.dirname, "../checks/contained.ts");

interface Report {
  readonly output: string;
  readonly status: number | null;
}

export interface Verdict {
  /** The number of tests that passed unchanged. */
  readonly passed: number;
  readonly problems: readonly string[];
  /** What the test runner printed. */
  readonly output: string;
}

/** The tests with exceptions run again with their corrections, because a failed assertion hides the rest of its test. */
export async function judge(checkout: string, file: string, exceptions: readonly Exception[]): Promise<Verdict> {
  const own = exceptions.filter((exception) => exception.file === file);
  const omitted = own.filter(({ runsOnlyCorrected }) => runsOnlyCorrected === true);
  const failing = own.filter((exception) => !omitted.includes(exception)).map(({ title }) => title);
  const others = omitted.length === 0 ? [] : [`--test-name-pattern=^(?!.*${patternOf(omitted)})`];
  const unchanged = verdictOf(await runFile(checkout, file, others), failing);
  const hasNoOtherTest = omitted.length > 0 && unchanged.output.includes("matched 0 tests");
  if (own.length === 0 || (unchanged.problems.length > 0 && !hasNoOtherTest)) return unchanged;
  const { passed, problems, output } = await withCheckout(async (corrected) => {
    for (const { find, replace, path = file } of own.flatMap(({ edits }) => edits))
      applyEdit(corrected, { file: path, find, replace });
    return verdictOf(await runFile(corrected, file, [`--test-name-pattern=${patternOf(own)}`]), []);
  });
  const missed = problems.length === 0 && passed < own.length ? ["a test with an exception did not run"] : [];
  const all = [...problems, ...missed].map((problem) => `after the corrections, ${problem}`);
  return { passed: unchanged.passed, problems: all, output };
}

function patternOf(exceptions: readonly Exception[]): string {
  return `(${exceptions.map(({ title }) => RegExp.escape(title)).join("|")})$`;
}

/**
 * The release's own script supplies the flags and variables that its tests expect. Slow variants run only in a file that
 * has no other test.
 */
async function runFile(checkout: string, file: string, filter: readonly string[]): Promise<Report> {
  const command = ["node", "scripts/run.mjs", "test", `./${file}`, ...filter];
  const report = await runIn(checkout, command);
  return /^Ran 0 tests/m.test(report.output) ? runIn(checkout, ["env", "ALL_SETUPS=1", ...command]) : report;
}

async function runIn(checkout: string, command: readonly string[]): Promise<Report> {
  const child = spawn(process.execPath, [contained, ...command], {
    cwd: checkout,
    env: {
      ...process.env,
      PROA_E2E_PROGRAM: "binary", // otherwise most commands would run in the test's process, from the released sources
      NO_COLOR: "1",
      FORCE_COLOR: undefined,
      UPDATE: undefined, // it rewrites transcripts
    },
    stdio: ["pipe", "ignore", "pipe"],
  });
  setTimeout(() => child.stdin.end(), fileTimeoutMs).unref();
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  return { output: await text(child.stderr), status: await ended };
}

/** Reads the report of `bun test`. The tests whose titles are `excepted` must fail, and all others must pass. */
export function verdictOf({ output, status }: Report, excepted: readonly string[]): Verdict {
  const count = (kind: string): number => Number(output.match(RegExp(`^ +\\d+(?= ${kind}$)`, "gm"))?.at(-1) ?? 0);
  const failed = new Set([...output.matchAll(/^\(fail\) (.*?)(?: \[[\d.]+m?s\])?$/gm)].map(([, title = ""]) => title));
  const problems = [
    ...[...failed].filter((title) => !excepted.includes(title)).map((title) => `"${title}" failed`),
    ...excepted.filter((title) => !failed.has(title)).map((title) => `"${title}" has an exception, but did not fail`),
  ];
  if (count("pass") + count("fail") === 0) problems.push("no test ran");
  if (count("skip") > 0) problems.push("a test was skipped for a missing prerequisite");
  if (count("errors?") > 0) problems.push("an error was thrown outside of a test");
  if (status !== (failed.size === 0 ? 0 : 1)) problems.push(`the test runner exited with ${status ?? "a signal"}`);
  return { passed: count("pass"), problems, output };
}

/** Generated jobs on the executable. steps/jobs.sh has the checks. */
import { test } from "bun:test";
import * as fc from "fast-check";
import type { Command } from "../../../cli/parser/command.ts";
import { leftOut } from "../../helpers/tools.ts";
import { byteWord, quoted, textWord } from "./byte_words.ts";
import { generatedTimeoutMs } from "./check_generated.ts";
import { checkScripts, obstacle, sequenceOf } from "./check_scripts.ts";
import { jobCommands, jobLines, optionsOf, spellingsOf } from "./job_lines.ts";

/** For each command, a line that runs its program once, and options that do not prevent that. */
const usages = {
  lock: { start: "lock name --ttl 10m", options: ["--holders 2", "--no-wait", "--ttl 10m", "--conflict-exit-code 75"] },
  run: {
    start: "run --prefix app/ --register web --ttl 10m",
    options: ["--restart", "--value here", "--prefix app/"],
  },
  watch: { start: "kv watch app/setting --initial --count 1", options: ["--prev", "--only put", "--retries 0"] },
};
const commonOptions = ["--quiet", "--verbose", "--output json", "--space default"];

const exitStatus = fc.oneof({ withCrossShrink: true }, fc.constant(0), fc.integer({ min: 1, max: 255 }));
const variables = fc
  .dictionary(fc.constantFrom("A", "lower", "_1", "TZ", "NO_COLOR"), byteWord, { maxKeys: 3 })
  .map((values) => Object.entries(values).map((entry) => entry.join("=")));

function callsOf(command: Command): fc.Arbitrary<string[]> {
  const verb = command.path.at(-1);
  const { start, options } = usages[verb];
  const harmless = [...options, ...commonOptions].flatMap((text) => {
    const [name, value] = text.split(" ");
    return spellingsOf(name, optionsOf(command).get(name), value);
  });
  const lines = jobLines(command, start.split(" "), fc.constantFrom(...harmless)).filter(
    // The line of --exec is a word of proa, which rejects a stray carriage return.
    ({ job }) => verb !== "watch" || !job.join().includes("\r"),
  );
  return fc
    .tuple(lines, exitStatus, byteWord, textWord, variables)
    .map(([line, status, input, value, environment]) => [
      `given ${status} ${quoted(input, value, ...environment)}; program ${quoted(line.job[0])}`,
      `call ${quoted(...line.argv)}`,
      line.passed === null ? "not_run 2" : `ran ${verb} ${quoted(...line.passed)}`,
    ]);
}

test.skipIf(obstacle !== null)(
  `a program gets its words, variables and input unchanged, or does not run${leftOut(obstacle)}`,
  () => {
    // An apply does not exit with the status of its check, which gets no input.
    const commands = jobCommands.filter(({ path }) => path.at(-1) !== "apply");
    const scripts = sequenceOf(Array(36).fill(fc.oneof(...commands.map(callsOf)))).map((calls) => calls.flat());
    return checkScripts({ steps: "jobs.sh", scripts, runs: 1 });
  },
  generatedTimeoutMs,
);

/** These periods began in 1970, and do not end during a test. */
const period = fc.constantFrom("36500d", "36000d", "35000d");
const periodicJob = fc
  .tuple(fc.constantFrom("a", "a/b"), period, fc.constantFrom(0, 0, 1), fc.constantFrom("", "--no-wait"))
  .map((words) => `periodic ${words.join(" ")}`);

test.skipIf(obstacle !== null)(
  `jobs that share locks succeed once in each of their periods${leftOut(obstacle)}`,
  () => {
    const step = fc.oneof({ arbitrary: periodicJob, weight: 6 }, fc.constant("delete_and_undo"));
    return checkScripts({ steps: "jobs.sh", scripts: sequenceOf(Array(14).fill(step)), runs: 1 });
  },
  generatedTimeoutMs,
);

/**
 * Runs the black-box tests and manual transcripts of the newest release against this clone's executable and library.
 * docs/internals/testing.md describes the method.
 *
 *     bun scripts/released.ts [--jobs N] [--list] [WORD...]     the files whose paths contain a word; all without words
 *
 * Exits with 1 after a difference that scripts/released/exceptions.ts does not explain.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { latestRelease } from "../test/helpers/released_build.ts";
import { withCheckout } from "./released/checkout.ts";
import { exceptions } from "./released/exceptions.ts";
import { blackBoxTests } from "./released/selection.ts";
import { judge } from "./released/verdict.ts";

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { jobs: { type: "string", default: "1" }, list: { type: "boolean", default: false } },
});
const jobs = Number(values.jobs);

process.exitCode = await withCheckout(async (checkout) => {
  const all = blackBoxTests(checkout);
  const matching = (word: string): string[] => all.filter((file) => file.includes(word));
  const mistakes = [
    ...(Number.isSafeInteger(jobs) && jobs > 0 ? [] : [`--jobs must be a number from 1, not ${values.jobs}`]),
    ...words.filter((word) => matching(word).length === 0).map((word) => `no file matches ${word}`),
    ...exceptions
      .filter(({ file }) => !all.includes(file))
      .map(({ file }) => `${file} has an exception, but never runs`),
  ];
  if (mistakes.length > 0) {
    console.error(mistakes.join("\n"));
    return 2;
  }
  const files = words.length === 0 ? all : [...new Set(words.flatMap(matching))];
  if (!values.list) return runFiles(checkout, files);
  console.log(files.join("\n"));
  return 0;
});

async function runFiles(checkout: string, files: readonly string[]): Promise<number> {
  const waiting = [...files];
  const failures: string[] = [];
  let passed = 0;
  const work = async (): Promise<void> => {
    for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
      const verdict = await judge(checkout, file, exceptions);
      const isOk = verdict.problems.length === 0;
      if (!isOk) console.log(verdict.output);
      console.log(`${isOk ? "ok    " : "FAILED"} ${file}: ${verdict.passed} passed`);
      for (const problem of verdict.problems) failures.push(`${file}: ${problem}`);
      passed += verdict.passed;
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  const used = exceptions.filter(({ file }) => files.includes(file));
  for (const { file, corrects } of used) console.log(`exception: ${file}: ${corrects}`);
  for (const failure of failures) console.log(`failure: ${failure}`);
  const counts = `${passed} tests passed unchanged, ${used.length} exceptions, ${failures.length} failures`;
  console.log(`${files.length} files of ${latestRelease}: ${counts}`);
  return failures.length === 0 ? 0 : 1;
}

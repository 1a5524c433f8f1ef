/**
 * Runs the black-box tests and manual transcripts of the newest release against this clone's executable and library.
 * docs/internals/releasing.md describes the method.
 *
 *     bun scripts/released.ts [--list] [WORD...]     the files whose paths contain a word; all without words
 *
 * Exits with 1 after a difference that scripts/released/exceptions.ts does not explain.
 */
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";
import { latestRelease } from "../test/helpers/released_build.ts";
import { filesWithNewNodes, withCheckout, withNewNodes } from "./released/checkout.ts";
import { exceptions } from "./released/exceptions.ts";
import { blackBoxTests } from "./released/selection.ts";
import { judge, type Verdict } from "./released/verdict.ts";

const { values, positionals: words } = parseArgs({ allowPositionals: true, options: { list: { type: "boolean" } } });
/** As in the release's own `npm test`, because the tests mostly wait. */
const jobs = 3 * availableParallelism();

const all = blackBoxTests();
const mistakes = [
  ...words.filter((word) => !all.some((file) => file.includes(word))).map((word) => `no file matches ${word}`),
  ...exceptions.filter(({ file }) => !all.includes(file)).map(({ file }) => `${file} has an exception, but never runs`),
];
if (mistakes.length > 0) {
  console.error(mistakes.join("\n"));
  process.exit(2);
}
const chosen = all.filter((file) => words.length === 0 || words.some((word) => file.includes(word)));
if (values.list) console.log(chosen.join("\n"));
else process.exitCode = await withCheckout((checkout) => runFiles(checkout, chosen));

async function runFiles(checkout: string, files: readonly string[]): Promise<number> {
  const waiting = [...files];
  const failures: string[] = [];
  let passed = 0;
  const work = async (): Promise<void> => {
    for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
      const judgeIn = (directory: string): Promise<Verdict> => judge(directory, file, exceptions);
      const verdict = await (filesWithNewNodes.includes(file) ? withNewNodes(judgeIn) : judgeIn(checkout));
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

/** The checks that keep the step `released` from passing by mistake. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { applyEdit } from "../../scripts/mutants/plant.ts";
import { assertCurrentProduct, withCheckout } from "../../scripts/released/checkout.ts";
import { exceptions } from "../../scripts/released/exceptions.ts";
import { blackBoxTests } from "../../scripts/released/selection.ts";
import { verdictOf } from "../../scripts/released/verdict.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { obstacleToReleasedBuilds } from "../helpers/released_build.ts";
import { leftOut } from "../helpers/tools.ts";

const obstacle = obstacleToReleasedBuilds();

test.skipIf(obstacle !== null)(
  `the released tests run only on the new executable and library, and their exceptions apply${leftOut(obstacle)}`,
  () =>
    withCheckout(async (checkout) => {
      const selected = blackBoxTests();
      const transcripts = ["test/e2e/transcripts_test.ts", "test/long/manual_test.ts", "test/long/readme_test.ts"];
      expect(selected).toEqual(
        expect.arrayContaining(["test/library_docs_test.ts", ...transcripts, ...exceptions.map(({ file }) => file)]),
      );
      expect(selected).not.toContain("test/protocols/rest/kv_test.ts"); // it would test a released node
      for (const { file, edits } of exceptions)
        for (const { path = file, ...edit } of edits) applyEdit(checkout, { file: path, ...edit });

      const { deviations } = await import(join(checkout, "test/e2e/transcript.ts"));
      const steps = [`{"a":1,"new":[2],"b":{"c":3,"d":"x"}}`, `{"a":1,"b":{}}`, `{"a":10,"b":{"c":3}}`];
      const path = join(checkout, "steps.txt");
      writeFileSync(path, steps.map((json) => `$ echo '${json}'\n{"a":1,"b":{"c":3}}\n`).join(""));
      expect(await deviations(path, { directory: checkout, env: {} })).toEqual(
        steps.slice(1).map((json) => expect.stringContaining(json)),
      );

      execFileSync("git", ["checkout", "--quiet", "src/mod.ts"], { cwd: checkout });
      expect(() => assertCurrentProduct(checkout)).toThrow("proa is not the new library");
      rmSync(join(checkout, "dist", "proa"));
      writeFileSync(join(checkout, "dist", "proa"), "");
      expect(() => assertCurrentProduct(checkout)).toThrow("dist/proa is not the new executable");
    }),
);

const oneFailure = "(pass) a [1.00ms]\n(fail) b > c [2.00ms]\n\n 1 pass\n 1 fail\n";

test.each([
  ["accepts an excepted failure", oneFailure, 1, ["b > c"], []],
  ["reports any other failure", oneFailure, 1, [], ['"b > c" failed']],
  ["reports an outdated exception", oneFailure, 1, ["a", "b > c"], ['"a" has an exception, but did not fail']],
  ["reports a file without tests", " 0 pass\n 0 fail\n", 0, [], ["no test ran"]],
  ["reports a skip", " 1 pass\n 1 skip\n 0 fail\n", 0, [], ["a test was skipped for a missing prerequisite"]],
  ["reports a stray error", `${oneFailure} 1 error\n`, 1, ["b > c"], ["an error was thrown outside of a test"]],
  ["reports a crash", " 1 pass\n 0 fail\n", null, [], ["the test runner exited with a signal"]],
])("the verdict %s", (_, output, status, excepted, problems) => {
  expect(verdictOf({ output, status }, excepted).problems).toEqual(problems);
});

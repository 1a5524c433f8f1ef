/** A sample of the nightly step `released`, and the checks that keep that step from passing by mistake. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { applyEdit } from "../../scripts/mutants/plant.ts";
import { assertCurrentProduct, withCheckout } from "../../scripts/released/checkout.ts";
import { exceptions } from "../../scripts/released/exceptions.ts";
import { blackBoxTests } from "../../scripts/released/selection.ts";
import { judge, verdictOf } from "../../scripts/released/verdict.ts";
import { nightlyTestUnless } from "../helpers/all_setups.ts";
import { execFileSync, spawn } from "../helpers/child_process.ts";
import { obstacleToReleasedBuilds } from "../helpers/released_build.ts";
import { leftOut } from "../helpers/tools.ts";

const obstacle = obstacleToReleasedBuilds();

/** The examples of the library guide, and the output and exit codes of some commands. */
const sample = ["test/library_docs_test.ts", "test/cli/counter_test.ts"];

nightlyTestUnless(obstacle !== null)(
  `a sample of the released tests passes, and runs only on the new executable and library${leftOut(obstacle)}`,
  () =>
    withCheckout(async (checkout) => {
      const selected = blackBoxTests(checkout);
      const transcripts = ["test/e2e/transcripts_test.ts", "test/long/manual_test.ts", "test/long/readme_test.ts"];
      expect(selected).toEqual(
        expect.arrayContaining([...sample, ...transcripts, ...exceptions.map(({ file }) => file)]),
      );
      expect(selected).not.toContain("test/protocols/rest/kv_test.ts"); // it would test a released node
      for (const file of sample) {
        const { problems, output } = await judge(checkout, file, exceptions);
        expect(problems, output).toEqual([]);
      }
      for (const { file, edits } of exceptions)
        for (const { path = file, ...edit } of edits) applyEdit(checkout, { file: path, ...edit });

      execFileSync("git", ["checkout", "--quiet", "src/mod.ts"], { cwd: checkout });
      expect(() => assertCurrentProduct(checkout)).toThrow("proa is not the new library");
      rmSync(join(checkout, "dist", "proa"));
      writeFileSync(join(checkout, "dist", "proa"), "");
      expect(() => assertCurrentProduct(checkout)).toThrow("dist/proa is not the new executable");
    }),
);

nightlyTestUnless(obstacle !== null || process.platform !== "linux")(
  `a process that a released test leaves behind ends with the checkout${leftOut(obstacle)}`,
  async () => {
    const { ended } = await withCheckout(async (checkout) => {
      const child = spawn(join(checkout, "bin", "proa"), ["sim", "--seeds", "1..100000", "--timeout", "60s"]);
      await once(child, "spawn");
      return { ended: once(child, "exit") };
    });
    expect(await ended).toEqual([null, "SIGKILL"]);
  },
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

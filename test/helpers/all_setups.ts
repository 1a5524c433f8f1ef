import { test } from "bun:test";
import process from "node:process";

/** Whether tests run their slow variants too, as they do in `npm run nightly`. */
export const runsAllSetups = process.env["ALL_SETUPS"] === "1";

/** The variants of a test: `always` in every run, and `nightly` before them in the nightly run. */
export function variants<const A, const N>(always: readonly A[], { nightly }: { nightly: readonly N[] }): (A | N)[] {
  return [...(runsAllSetups ? nightly : []), ...always];
}

/** A slow variant of a scenario. Outside the nightly run it is not declared, because CI treats a skip as a failure. */
export const nightlyTest = runsAllSetups ? test : () => undefined;

/** A {@link nightlyTest} that the nightly run skips if a prerequisite is missing. */
export function nightlyTestUnless(isMissing: boolean) {
  return runsAllSetups ? test.skipIf(isMissing) : nightlyTest;
}

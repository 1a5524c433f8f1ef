import { test } from "bun:test";
import process from "node:process";

/** Whether tests run their slow variants too, as they do in the release check. */
export const runsAllSetups = process.env["ALL_SETUPS"] === "1";

/** The variants of a test: `always` in every run, and `extended` before them in the release check. */
export function variants<const A, const E>(always: readonly A[], { extended }: { extended: readonly E[] }): (A | E)[] {
  return [...(runsAllSetups ? extended : []), ...always];
}

/** A slow variant of a scenario. Outside the release check it is not declared, because CI treats a skip as a failure. */
export const extendedTest = runsAllSetups ? test : () => undefined;

/** The file dist/proa, when it is compiled ahead of time. */
import { expect, test } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import { buildBinary, buildMode } from "../../scripts/build.ts";
import { run } from "../helpers/run.ts";

const root = dirname(dirname(import.meta.dirname));
const binary = buildBinary();
const testCompiled = test.skipIf(buildMode() !== "aot" || process.platform !== "linux");

testCompiled("the executable has at most 120 MB", () => {
  expect(statSync(binary).size).toBeLessThan(120e6);
});

testCompiled("the executable contains no path of this machine", async () => {
  // The compiler compresses some strings, and turns others into code.
  const { status, stdout } = await run(process.execPath, ["build", "--aot-stored-strings", binary]);
  expect([status, stdout.includes("proa has no such variable")]).toEqual([0, true]);
  const stored = [Buffer.from(stdout), readFileSync(binary)];
  const paths = [`${root}/cli`, `${root}/src`, `${root}/dist`, `${root}/node_modules`, "dist/.build-"];
  expect(paths.filter((path) => stored.some((bytes) => bytes.includes(path)))).toEqual([]);
});

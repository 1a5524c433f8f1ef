/**
 * The tests that run on Deno, in one module, because Deno loads all sources again for each test file. They are the files
 * in the arguments, or else the tests of test/runtime.
 */
import { test } from "bun:test";
import { readdirSync } from "node:fs";
import process from "node:process";

const given = process.argv.slice(2).map((path) => `../${path}`);
const ofRuntime = readdirSync(new URL("runtime", import.meta.url), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith("_test.ts"))
  .map((name) => `./runtime/${name.replaceAll("\\", "/")}`);
for (const file of given.length > 0 ? given : ofRuntime.sort())
  // Deno would otherwise drop the remaining files, and report success.
  await import(file).catch((error) => test(`${file} loads`, () => Promise.reject(error)));

/**
 * The tests that run on Deno, in one module, because Deno loads all sources again for each test file. They are the tests
 * of test/runtime. The nightly run adds each folder of test and test/long that is named after a folder of src.
 */
import { test } from "bun:test";
import { readdirSync } from "node:fs";
import { runsAllSetups } from "./helpers/all_setups.ts";

const needsBun = /^(server|recovery)$/; // their tests build the executable, or use matchers that the shim lacks
/** These inspect Bun's heap or promises, or only run the executable. */
const bunOnlyFiles = ["service/waiting_work_test.ts", "storage/sync_order_test.ts", "long/sim/whole_seeds_test.ts"];
const sources = readdirSync(new URL("../src", import.meta.url));
const folders = runsAllSetups ? sources.filter((name) => !needsBun.test(name)) : ["runtime"];
const files = readdirSync(import.meta.dirname, { recursive: true, encoding: "utf8" })
  .map((name) => name.replaceAll("\\", "/"))
  .filter((name) => !bunOnlyFiles.includes(name))
  .filter((name) => folders.includes(/^(?:long\/)?(\w+)\/.*_test\.ts$/.exec(name)?.[1] ?? ""));
for (const file of files.sort())
  // Deno would otherwise drop the remaining files, and report success.
  await import(`./${file}`).catch((error) => test(`${file} loads`, () => Promise.reject(error)));

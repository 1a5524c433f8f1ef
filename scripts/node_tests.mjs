/** Runs tests as they are on Node.js: `node scripts/node_tests.mjs test/client/*_test.ts`. */
import { createHook } from "node:async_hooks";
import { registerHooks } from "node:module";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import * as hooks from "./node_hooks.mjs";

// node:test tracks every promise, only to name the test of an uncaught error. Such an error still fails the run.
Object.getPrototypeOf(createHook({})).enable = function () {
  return this;
};

registerHooks(hooks);
// One process runs all files, because loading takes the longest. They form one module, so no test starts before all have
// loaded: a module that loaded during a test in virtual time would keep the simulated clock.
const imports = process.argv.slice(2).map((file) => `import ${JSON.stringify(pathToFileURL(resolve(file)).href)};`);
await import(`data:text/javascript,${encodeURIComponent(imports.join(""))}`);

#!/usr/bin/env node
/** The entry point on Node.js: the `proa` command of the npm package. */
import process from "node:process";

// npm only warns of `engines`. Without this check, the user would get a syntax error, or a failure in mid-command.
if (Number.parseInt(process.versions.node) < 26) {
  process.stderr.write(`proa: error: Cannot run on Node.js ${process.versions.node}\n`);
  process.stderr.write("hint: install Node.js 26 or newer, or the standalone proa executable\n");
  process.exit(9); // as for LOCAL_RESOURCE
}
const [{ main }, { nodeRuntime }] = await Promise.all([import("./main.ts"), import("../src/runtime/node.ts")]);
await main(nodeRuntime);

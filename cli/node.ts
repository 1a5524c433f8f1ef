#!/usr/bin/env node
/** The entry point on Node.js: the `proa` command of the npm package. */
import process from "node:process";
import { ProaError } from "../src/lib/errors.ts";
import { requireSqlite } from "../src/runtime/node_version.ts";

try {
  requireSqlite();
} catch (error) {
  if (!(error instanceof ProaError)) throw error;
  process.stderr.write(`proa: error: ${error.message}\nhint: ${error.hint ?? ""}\n`);
  process.exit(error.exit);
}
const [{ main }, { nodeRuntime }] = await Promise.all([import("./main.ts"), import("../src/runtime/node.ts")]);
await main(nodeRuntime);

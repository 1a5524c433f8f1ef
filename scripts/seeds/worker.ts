/** A process that runs the seed on each line of its input, and prints one line of JSON for each. */
import process from "node:process";
import { createInterface } from "node:readline";
import { runInMode } from "../../src/sim/mod.ts";
import type { SeedRequest } from "./seed_process.ts";

for await (const line of createInterface({ input: process.stdin })) {
  const { seed, isTraced = false, ...overrides } = JSON.parse(line) as SeedRequest;
  const trace: string[] = [];
  const result = await runInMode(seed, overrides, isTraced ? (event) => trace.push(event) : null);
  console.log(JSON.stringify({ ...result, plan: undefined, trace }));
}

/** Whether seeds give the same run elsewhere: the hashes of their traces. */
import { fileURLToPath } from "node:url";
import { expect } from "bun:test";
import { run } from "../helpers/run.ts";

/** As a process of their own finds them. */
export async function tracesOf(command: readonly [string, ...string[]], wanted: readonly number[]): Promise<string> {
  const [program, ...words] = command;
  const child = fileURLToPath(new URL("seed_child.ts", import.meta.url));
  const { status, stdout, stderr } = await run(program, [...words, child, ...wanted.map(String)]);
  expect([status, stderr]).toEqual([0, ""]);
  expect(stdout).toMatch(/^[\d ]+$/);
  return stdout.trim();
}

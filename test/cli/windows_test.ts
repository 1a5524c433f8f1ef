/** Commands that need POSIX, in a process that reports Windows as its platform. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { run } from "../helpers/run.ts";

const entry = join(import.meta.dirname, "../../cli/bun.ts");

test.each([
  ["lock", ["lock", "nightly", "--", "true"]],
  ["demo pause", ["demo", "pause", "1"]],
])("%s is rejected on Windows with the reason", async (name, args) => {
  const { status, stderr } = await run(process.execPath, ["--define", 'process.platform="win32"', entry, ...args]);
  expect(stderr).toContain(`proa ${name} is not supported on Windows: it requires`);
  expect(status).toBe(2);
});

/** Runs interrupted_batch.ts, which needs a process of its own because it intercepts all file operations. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { run } from "../../helpers/run.ts";
import { runFile } from "../../helpers/runtime.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";

test("kv watch --write recovers from a kill or an error at any file operation, and syncs in order", () =>
  inTempDirectory(async (TMPDIR) => {
    const [program, ...args] = [...runFile, join(import.meta.dirname, "interrupted_batch.ts")];
    const { status, stderr } = await run(program, args, { env: { TMPDIR } });
    expect(status, stderr).toBe(0);
  }));

/** Creates the temporary directories of commands. */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { wrapTemporaryFileErrors } from "../../src/lib/system_errors.ts";

/** The path of a new private directory, which the caller removes. Throws LOCAL_RESOURCE. */
export function createTemporaryDirectory(prefix: string): string {
  return wrapTemporaryFileErrors(tmpdir(), () => mkdtempSync(join(tmpdir(), prefix)));
}

/** Keeps credentials from other users if the output is redirected. A shell usually creates that file readable for all. */
import { fchmodSync, fstatSync } from "node:fs";
import type { Context } from "../context.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { orNull } from "../../src/lib/system_errors.ts";

const stdout = 1;

/** Call it before a secret is created or written. Throws USAGE if other users could read the secret. */
export function requirePrivateOutput(action: string, output: Context["output"], descriptor = stdout): void {
  if (restrictOutput(descriptor)) return;
  // Windows does not show who may read the file.
  if (process.platform === "win32")
    return output.note("proa: warning: other users may be able to read the output file");
  throw new ProaError("USAGE", `Cannot ${action}: other users can read the output file`, {
    hint: "restrict the file with chmod 600, and repeat the command",
  });
}

/** For a command that must continue in any case. Returns false if the output stays a file that other users can read. */
export function restrictOutput(descriptor = stdout): boolean {
  const status = orNull(() => fstatSync(descriptor));
  if (status?.isFile() !== true) return true;
  if (process.platform === "win32") return false; // the file keeps the ACL of its directory
  // Under sudo, the file belongs to another user.
  return (status.mode & 0o077) === 0 || orNull(() => fchmodSync(descriptor, 0o600)) !== null;
}

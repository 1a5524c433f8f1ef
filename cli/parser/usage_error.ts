/** The error for a command line whose arguments and options do not fit together. */
import { type Hint, ProaError } from "../../src/lib/errors.ts";

/** `command` is named without `proa`: `kv put`. */
export function usageError(command: string, reason: string, hint: Hint = `see proa help ${command}`): ProaError {
  return new ProaError("USAGE", `Cannot run proa ${command}: ${reason}`, { hint });
}

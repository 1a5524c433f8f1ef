/** How a run fails: an invariant was violated. Any other exception in a run is a failure too, unless it is planned. */
import { AssertionError } from "../../lib/assert.ts";

/** A check of the simulator failed. */
export class ViolationError extends Error {
  override readonly name = "ViolationError";

  /** `invariant` is the name of the broken rule, such as `I4`. The message ends with that name. */
  constructor(
    readonly invariant: string,
    message: string,
  ) {
    super(`${message} (${invariant})`);
  }
}

/** Ends the run unless `condition` holds. */
export function check(condition: boolean, invariant: string, message: () => string): asserts condition {
  if (!condition) throw new ViolationError(invariant, message());
}

/** Why a run failed. Two runs with the same `invariant` are assumed to have failed for the same reason. */
export interface Failure {
  readonly invariant: string;
  readonly message: string;
  /** Where it was thrown. */
  readonly stack: string;
}

/** Converts an exception from a run into a failure. */
export function failureOf(thrown: unknown): Failure {
  if (!(thrown instanceof Error)) return { invariant: "thrown", message: String(thrown), stack: "" };
  const { message, stack = "" } = thrown;
  if (thrown instanceof ViolationError) return { invariant: thrown.invariant, message, stack };
  if (thrown instanceof AssertionError && thrown.rule !== undefined) return { invariant: thrown.rule, message, stack };
  return {
    invariant: thrown instanceof AssertionError ? `assertion: ${message}` : `${thrown.name}: ${message}`,
    message,
    stack,
  };
}

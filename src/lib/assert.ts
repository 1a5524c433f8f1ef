/** Assertions that stay on in production. A failure is a bug: outside request code, it stops the process. */

/** Thrown by {@link assert} and {@link unreachable}. Only the failure boundary catches it. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
  /** The broken rule of docs/internals/correctness.md or invariant of testing.md, such as `I4`, if there is one. */
  rule?: string;
}

/** Throws with `message` unless `condition` holds. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** The default of an exhaustive switch: compiles only when every case is handled. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}

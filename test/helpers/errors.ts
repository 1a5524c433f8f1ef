/** The errors of failed calls. */
import { assert } from "../../src/lib/assert.ts";
import type { ProaError } from "../../src/lib/errors.ts";

/** Fails if `call` succeeds. Bun's `expect().rejects` blocks until the call ends, which stops virtual time. */
export function rejection(call: Promise<unknown>): Promise<ProaError> {
  return call.then(
    () => Promise.reject(new Error("the call succeeded")),
    (error: ProaError) => error,
  );
}

export async function errorOf(response: Response): Promise<Readonly<Record<string, unknown>>> {
  const { error } = await response.json();
  assert(typeof error === "object" && error !== null, `a response with status ${response.status} has no error`);
  return error;
}

/** A write that is sent twice under one request id must take effect once, and get the same response (U2). */
import { ProaError } from "../../../lib/errors.ts";
import { matches, show } from "../../checks/matches.ts";
import { check } from "../../run/violation.ts";
import type { Session } from "../clients/session.ts";

export function newRequestId({ reference, cluster }: Session): string {
  return `${reference.appliedIndex}-r${cluster.mix.count++}`;
}

interface Attempts {
  /** Each is a response or a `ProaError`. */
  readonly first: unknown;
  readonly second: unknown;
  /** Whether the second attempt was another request, which cannot use the id. */
  readonly isAltered?: boolean;
}

/** Returns the response of the two attempts as one call, or throws its error. */
export function outcomeOfBoth(id: string, { first, second, isAltered = false }: Attempts): unknown {
  if (!(first instanceof ProaError)) {
    const isSame =
      second instanceof ProaError
        ? isAltered || second.code !== "REQUEST_REUSED"
        : !isAltered && matches(first, second);
    check(isSame, "U2", () => `the request id ${id} returned ${show(first)} and then ${show(second)}`);
    return first;
  }
  if (second instanceof ProaError) throw second.applied === "no" ? first : second;
  return second;
}

/** The key range that the options select: a prefix, or a start and an end. */
import { typedBound, type KeyEncoding } from "../../input/key_encoding.ts";
import { usageError } from "../../parser/usage_error.ts";
import { prefixRange, type KeyRange, type Condition } from "../../../src/client/http/kv_requests.ts";

export interface RangeOptions {
  readonly prefix: string | undefined;
  readonly start: string | undefined;
  readonly end: string | undefined;
  readonly keyEncoding: KeyEncoding;
}

/** The selected range; null if the options select none. */
export function typedRange(request: RangeOptions, verb: string): KeyRange | null {
  const { prefix, start, end, keyEncoding: encoding } = request;
  if (prefix !== undefined && (start !== undefined || end !== undefined)) {
    throw usageError(`kv ${verb}`, "a prefix cannot be combined with --start and --end");
  }
  if (prefix !== undefined) return prefixRange(typedBound({ text: prefix, encoding, verb }));
  if (start === undefined && end === undefined) return null;
  return {
    start: typedBound({ text: start ?? "", encoding, verb }),
    end: end === undefined ? null : typedBound({ text: end, encoding, verb }),
  };
}

/** Null without a revision. */
export function revisionCondition(revision: number | undefined): Condition {
  return revision === undefined ? null : { kind: "revision", revision };
}

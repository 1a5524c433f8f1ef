/** The key range that the options select: a prefix, or a start and an end. */
import { parseBound, parseKey, type KeyEncoding } from "../../input/key_encoding.ts";
import { type PrefixFlags, rejectUnseparatedPrefix, rejectWidePrefix } from "../../input/prefix_checks.ts";
import { usageError } from "../../parser/usage_error.ts";
import { acceptedPrefixJson } from "../../../src/api/wide_prefix.ts";
import { prefixEnd } from "../../../src/lib/bytes/key_order.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isRecord } from "../../../src/lib/text/json.ts";
import { bytesOfJson, utf8Text } from "../../../src/lib/text/key_text.ts";
import type { KeyRange } from "../../../src/wire/mod.ts";

export interface RangeOptions {
  readonly prefix: string | undefined;
  readonly start: string | undefined;
  readonly end: string | undefined;
  readonly keyEncoding: KeyEncoding;
}

/** The selected key or range; null if the command line selects none. Rejects both together. */
export function keyOrRange(
  request: RangeOptions & { readonly key: string | undefined },
  subcommand: string,
): { readonly key: Uint8Array } | KeyRange | null {
  const range = rangeFromOptions(request, subcommand);
  if (request.key === undefined) return range;
  if (range !== null) throw usageError(`kv ${subcommand}`, "a key and a range are mutually exclusive");
  return { key: parseKey({ text: request.key, encoding: request.keyEncoding, verb: subcommand }) };
}

/** The selected range; null if the options select none. */
export function rangeFromOptions(request: RangeOptions, subcommand: string): KeyRange | null {
  const { prefix, start, end, keyEncoding: encoding } = request;
  if (prefix !== undefined && (start !== undefined || end !== undefined)) {
    throw usageError(`kv ${subcommand}`, "a prefix cannot be combined with --start and --end");
  }
  if (prefix !== undefined) {
    const first = parseBound({ text: prefix, encoding, verb: subcommand });
    return { start: first, end: prefixEnd(first) };
  }
  if (start === undefined && end === undefined) return null;
  return {
    start: parseBound({ text: start ?? "", encoding, verb: subcommand }),
    end: end === undefined ? null : parseBound({ text: end, encoding, verb: subcommand }),
  };
}

/** For a command that writes: throws USAGE for an empty prefix or bound, which an unset variable gives, and for a prefix such as `app`. */
export function rejectWideRange(request: RangeOptions & PrefixFlags, subcommand: string): void {
  rejectWidePrefix(`kv ${subcommand}`, request.prefix, request);
  const bound = (["start", "end"] as const).find((name) => request[name] === "");
  if (bound === undefined || request.allowEmptyPrefix) return;
  const hint = "add --allow-empty-prefix if that is intended";
  throw usageError(`kv ${subcommand}`, `--${bound} is empty, so it does not limit the range`, hint);
}

/**
 * An operation of `kv txn` or `kv batch`, as a node accepts it. Throws USAGE for a delete with an empty prefix or start, which an
 * unset variable gives, and for a prefix such as `app`.
 */
export function checkedDeletion(operation: unknown, subcommand: string, request: PrefixFlags): unknown {
  if (!isRecord(operation) || operation["op"] !== "del") return operation;
  const prefix = bytesOfJson("prefix", operation);
  rejectUnseparatedPrefix(`kv ${subcommand}`, prefix && utf8Text(prefix), request, { isOption: false });
  const name = ["prefix", "prefix_b64", "start", "start_b64"].find((each) => operation[each] === "");
  if (name !== undefined && !request.allowEmptyPrefix) {
    const hint = "add --allow-empty-prefix if that is intended";
    throw new ProaError("USAGE", `Cannot delete: the ${name} is empty, so it does not limit the range`, { hint });
  }
  const isOnlyPrefix = prefix !== null && Object.keys(operation).length === 2;
  return isOnlyPrefix ? { op: "del", ...acceptedPrefixJson(prefix) } : operation;
}

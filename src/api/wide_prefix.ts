/**
 * The rule for a prefix whose keys are deleted, replaced or granted. The empty prefix, which an unset variable gives, and a prefix
 * such as `web` cover more keys than a caller usually means. An explicit range is never rejected, and etcd's API has only ranges.
 */
import { prefixEnd } from "../lib/bytes/key_order.ts";
import { invalidRequest } from "../lib/errors.ts";
import { displayKey, jsonBytes, lacksSeparator, utf8Text } from "../lib/text/key_text.ts";

/** Null if the prefix is acceptable. */
export function widePrefixProblem(prefix: Uint8Array): string | null {
  if (prefix.length === 0) return "the prefix is empty";
  if (!lacksSeparator(utf8Text(prefix) ?? "")) return null;
  return `the prefix ${displayKey(prefix)} does not end with a separator`;
}

/** For the HTTP API. Throws INVALID_REQUEST, with the range that selects the same keys. */
export function rejectWidePrefix(action: string, prefix: Uint8Array | null | undefined): void {
  const problem = prefix && widePrefixProblem(prefix);
  if (!problem) return;
  const range = JSON.stringify(rangeJsonOf(prefix));
  const remedy = prefix.length === 0 ? "for every key" : "add a slash; or for every key that begins with it";
  throw invalidRequest(action, problem, `${remedy}, pass the range ${range}`);
}

/** The fields that select the keys of any prefix: a range if a node would reject the prefix. */
export function acceptedPrefixJson(prefix: Uint8Array): Record<string, string> {
  return widePrefixProblem(prefix) === null ? jsonBytes("prefix", prefix) : rangeJsonOf(prefix);
}

function rangeJsonOf(prefix: Uint8Array): Record<string, string> {
  const end = prefixEnd(prefix);
  return { ...jsonBytes("start", prefix), ...(end !== null && jsonBytes("end", end)) };
}

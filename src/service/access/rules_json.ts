/** Converts users, roles and permissions to and from JSON. */
import type { User } from "../../auth/rules.ts";
import { base64Decode, jsonBytes } from "../../lib/text/key_text.ts";
import { invalidRequestTo } from "../../lib/errors.ts";
import { prefixEnd, successor } from "../../lib/bytes/key_order.ts";
import { defaultSpace, keyBytesMax, type KeyRange, type Right } from "../../wire/mod.ts";
import type { Json } from "../../api/types.ts";
import { acceptedPrefixJson, rejectWidePrefix } from "../../api/wide_prefix.ts";

type RequestedRight = NonNullable<Json<"newRole">["rights"]>[number];
type RightJson = Json<"role">["rights"][number];

const invalid = invalidRequestTo(
  "read the permission",
  'for example {"access":"read","prefix":"app/"}, with key, prefix, or start and end',
);

/** The keys that a body names. Throws INVALID_REQUEST. */
export function rangeOf(body: Omit<RequestedRight, "access">): KeyRange {
  const bytes = (name: "key" | "prefix" | "start" | "end"): Uint8Array | null => {
    const plain = body[name];
    const encoded = body[`${name}_b64`];
    if (plain !== undefined && encoded !== undefined) throw invalid(`${name} is given twice`);
    const found = encoded === undefined ? (plain === undefined ? null : Buffer.from(plain)) : base64Decode(encoded);
    if (encoded !== undefined && found === null) throw invalid(`${name}_b64 is not base64`);
    if (found !== null && found.length > keyBytesMax) throw invalid(`${name} has more than ${keyBytesMax} bytes`);
    return found === null ? null : new Uint8Array(found);
  };
  const [key, prefix, start, end] = [bytes("key"), bytes("prefix"), bytes("start"), bytes("end")];
  const repeatsPrefix = prefix !== null && start !== null && isSame(start, prefix) && isPrefix(start, end);
  if ([key !== null, prefix !== null, !repeatsPrefix && (start ?? end) !== null].filter(Boolean).length !== 1)
    throw invalid("it needs exactly one key, prefix or range");
  if (key?.length === 0) throw invalid("the key is empty");
  if (key !== null) return { start: key, end: successor(key) };
  if (prefix !== null) return { start: prefix, end: prefixEnd(prefix) };
  if (end !== null && Buffer.compare(start ?? new Uint8Array(0), end) >= 0)
    throw invalid("the end is not after the start");
  return { start: start ?? new Uint8Array(0), end };
}

export function rightOf({ access, space = defaultSpace, ...range }: RequestedRight): Right {
  return { access, space, ...rangeOf(range) };
}

/** Like {@link rightOf}, for a new permission. An existing permission can be revoked by any prefix. */
export function grantedRightOf(requested: RequestedRight): Right {
  const right = rightOf(requested);
  const has = (name: "prefix" | "start"): boolean => (requested[name] ?? requested[`${name}_b64`]) !== undefined;
  if (has("prefix") && !has("start")) rejectWidePrefix("grant the permission", right.start);
  return right;
}

export function rightJson({ space, access, start, end }: Right): RightJson {
  return { space, access, ...rangeJson(start, end) };
}

function rangeJson(start: Uint8Array, end: Uint8Array | null): Omit<RightJson, "space" | "access"> {
  if (end !== null && isSame(end, successor(start))) return jsonBytes("key", start);
  if (isPrefix(start, end)) return jsonBytes("prefix", start);
  return { ...jsonBytes("start", start), ...(end !== null && jsonBytes("end", end)) };
}

export function userJson({ name, roles, digest }: User): Json<"user"> {
  return { name, roles, password: digest.length > 0 };
}

export function roleJson(name: string, rights: readonly Right[]): Json<"role"> {
  if (name === "root") return { name, rights: [{ space: "*", access: "readwrite", prefix: "" }] };
  return { name, rights: rights.map(grantableJson) };
}

/** A prefix that a grant would reject comes with its range, so that a role that was read can be written again. */
function grantableJson(right: Right): RightJson {
  const json = rightJson(right);
  return "prefix" in json || "prefix_b64" in json ? { ...json, ...acceptedPrefixJson(right.start) } : json;
}

function isPrefix(start: Uint8Array, end: Uint8Array | null): boolean {
  const last = prefixEnd(start);
  return last === null ? end === null : end !== null && isSame(end, last);
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}

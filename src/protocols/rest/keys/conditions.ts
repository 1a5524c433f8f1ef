/**
 * Parses HTTP's conditional headers (RFC 9110 §13.1), whose entity tags are mod revisions. The store evaluates the
 * conditions of writes, because only the store has the key's current state.
 */
import { invalidRequest, type ProaError } from "../../../lib/errors.ts";
import type { WriteCondition } from "../../../service/keys/conditional_write.ts";
import type { Exchange, RequestHeaders } from "../request/exchange.ts";

/** The revisions that a header lists. `any` matches every existing key. */
type RevisionList = "any" | readonly number[];

/** The conditions of `If-Match` and `If-None-Match`; null if a header is absent. */
export interface Conditions {
  readonly match: RevisionList | null;
  readonly noneMatch: RevisionList | null;
}

/** Parses the headers. Throws INVALID_REQUEST if a header is not a list of entity tags. */
export function readConditions(headers: RequestHeaders, action: string): Conditions {
  return {
    match: parseRevisionList(headers, { name: "If-Match", takesWeak: false, action }),
    noneMatch: parseRevisionList(headers, { name: "If-None-Match", takesWeak: true, action }),
  };
}

/** Whether a key with this mod revision is named. */
export function isListed(listed: RevisionList, revision: number): boolean {
  return listed === "any" || listed.includes(revision);
}

/** The precondition of a write. */
export function writeCondition({ match, noneMatch }: Conditions): WriteCondition {
  if (match === null && noneMatch === null) return { kind: "none" };
  if (match === null && noneMatch === "any") return { kind: "revision", revision: 0 };
  if (noneMatch === "any") return { kind: "never" };
  const excluded = noneMatch ?? [];
  if (match === null || match === "any") return { kind: "notAmong", revisions: excluded, mustExist: match === "any" };
  const revisions = match.filter((revision) => !excluded.includes(revision));
  const [first] = revisions;
  if (first === undefined) return { kind: "never" };
  return revisions.length === 1 ? { kind: "revision", revision: first } : { kind: "among", revisions, mustExist: true };
}

/** Formats a mod revision as an entity tag. */
export function tagOfRevision(revision: number): string {
  return `"${revision}"`;
}

/** One element of a list of entity tags, with its separator. */
const element = /[ \t]*(?:(W\/)?"([\x21\x23-\x7e\x80-\xff]*)")?[ \t]*(?:,|$)/y;

function parseRevisionList(
  headers: RequestHeaders,
  { name, takesWeak, action }: { readonly name: string; readonly takesWeak: boolean; readonly action: string },
): RevisionList | null {
  const text = headers.get(name.toLowerCase());
  if (text === null) return null;
  if (text.trim() === "*") return "any";
  const revisions: number[] = [];
  let count = 0;
  for (element.lastIndex = 0; element.lastIndex < text.length;) {
    const found = element.exec(text);
    if (found === null) throw invalid(action, name, text);
    const [, weak, tag] = found;
    if (tag === undefined) continue; // an empty element
    count++;
    // A tag that is not a valid revision, such as "0" or "abc", never matches. Nor does a weak tag in a strong
    // comparison.
    if (/^[1-9]\d{0,15}$/.test(tag) && (weak === undefined || takesWeak)) revisions.push(Number(tag));
  }
  if (count === 0) throw invalid(action, name, text);
  return revisions;
}

function invalid(action: string, name: string, text: string): ProaError {
  const quoted = JSON.stringify(text.slice(0, 100));
  return invalidRequest(
    action,
    `${name} is ${quoted}, not a mod revision in double quotes`,
    `for example ${name}: "42"; a comma-separated list, or * for any revision`,
  );
}

/** The precondition from the conditional headers. Throws INVALID_REQUEST. */
export function conditionOf(exchange: Exchange, action: string): WriteCondition {
  return writeCondition(readConditions(exchange.request.headers, action));
}

/** Client operations on single keys and ranges. */
import type { NamedValue } from "./versions.ts";

/** The lease to attach the key to, or the TTL of a new lease for this key alone; 0: none. */
export interface LeaseOptions {
  readonly lease: number;
  readonly ttlMs: number;
}

export const noLease: LeaseOptions = { lease: 0, ttlMs: 0 };

export type SimpleCommand =
  | ({ readonly kind: "put"; readonly key: string; readonly ifRevision: number | null } & NamedValue & LeaseOptions)
  | { readonly kind: "delete"; readonly key: string; readonly ifRevision: number | null }
  /** All keys with `start` ≤ key < `end`. */
  | { readonly kind: "deleteRange"; readonly start: string; readonly end: string };

export type Query =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "range"; readonly start: string; readonly end: string };

/** An operation of a transaction. */
export type Operation = SimpleCommand | Query;

/** All keys with `start` ≤ key < `end`. Keys are text with one character for each byte. */
export interface KeySpan {
  readonly start: string;
  readonly end: string;
}

/** The end of a span without an upper bound. */
export const openEnd = "\uffff";

export function spanOf(selection: KeySpan | { readonly key: string }): KeySpan {
  return "key" in selection ? { start: selection.key, end: `${selection.key}\0` } : selection;
}

export function spanOfPrefix(prefix: string): KeySpan {
  const head = prefix.replace(/\xff+$/, "");
  const end = head === "" ? openEnd : head.slice(0, -1) + String.fromCharCode(head.charCodeAt(head.length - 1) + 1);
  return { start: prefix, end };
}

export function isIn(key: string, { start, end }: KeySpan): boolean {
  return key >= start && key < end;
}

/** Whether both operations write to the same key, and one of them puts it. A transaction must not do that. */
export function conflicts(a: Operation, b: Operation): boolean {
  if (isQuery(a) || isQuery(b)) return false;
  return (a.kind === "put" && isIn(a.key, spanOf(b))) || (b.kind === "put" && isIn(b.key, spanOf(a)));
}

export function isQuery(operation: Operation): operation is Query {
  return operation.kind === "get" || operation.kind === "range";
}

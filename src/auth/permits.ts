/** Finds the permission that a request is missing. Checks only the keys and ranges in its commands or queries. */
import { unreachable } from "../lib/assert.ts";
import {
  areOfSingleKeys,
  CommandCursor,
  decodeAs,
  decodeLease,
  decodeOnce,
  decodeQuery,
  decodeTxn,
  decodeWithin,
  isPayloadMark,
  type KeyRange,
  type Query,
  QueryCursor,
} from "../wire/mod.ts";
import type { Rights } from "./rights.ts";

/** A missing permission. */
export type Lack =
  | { readonly kind: "key"; readonly access: "read" | "write"; readonly key: Uint8Array }
  | { readonly kind: "range"; readonly access: "read" | "write"; readonly range: KeyRange }
  | { readonly kind: "root" };

/**
 * The first missing permission for valid commands, or null. A condition needs read access, because its outcome reveals
 * the state of the key.
 */
export function lackOfCommands(commands: Uint8Array, rights: Rights): Lack | null {
  if (rights.isRoot) return null;
  for (const cursor = new CommandCursor(commands); cursor.next();) {
    const lack = lackOfCommand(cursor, rights);
    if (lack !== null) return lack;
  }
  return null;
}

function lackOfCommand(cursor: CommandCursor, rights: Rights): Lack | null {
  switch (cursor.kind) {
    case "put":
    case "delete": {
      const { commands, keyStart, keyEnd } = cursor;
      if (!rights.mayWriteKey(commands, keyStart, keyEnd))
        return { kind: "key", access: "write", key: cursor.keyView().slice() };
      if (cursor.ifRevision === null || rights.mayReadKey(commands, keyStart, keyEnd)) return null;
      return { kind: "key", access: "read", key: cursor.keyView().slice() };
    }
    case "deleteRange": {
      const range = cursor.rangeView();
      return rights.mayWrite(range) ? null : { kind: "range", access: "write", range: copied(range) };
    }
    case "txn":
      return lackOfTxn(cursor.body(), rights);
    case "once":
      return lackOfCommands(decodeOnce(cursor.body()).commands, rights);
    case "query":
      return lackOfQuery(decodeQuery(cursor.body()), rights);
    case "as":
      return lackOfCommand(decodeAs(cursor.body()).command, rights);
    case "within":
      return lackOfCommand(decodeWithin(cursor.body()).command, rights);
    case "lease":
      return null; // the affected keys are known only at apply time
    case "set":
    case "compact":
    case "level":
    case "rules":
    case "space":
    case "records":
      return rights.isRoot ? null : { kind: "root" };
    default:
      return unreachable(cursor.kind);
  }
}

/** Checks both branches, because a transaction is authorized as a whole. */
function lackOfTxn(body: Uint8Array, rights: Rights): Lack | null {
  const txn = decodeTxn(body);
  for (const { key, end } of txn.compare) {
    if (end !== undefined) {
      const range = { start: key, end };
      if (!rights.mayRead(range)) return { kind: "range", access: "read", range: copied(range) };
    } else if (!rights.mayReadKey(key)) return { kind: "key", access: "read", key: key.slice() };
  }
  return lackOfCommands(txn.then, rights) ?? lackOfCommands(txn.else, rights);
}

/** The first missing permission for valid queries, or null. */
export function lackOfQueries(queries: Uint8Array, rights: Rights): Lack | null {
  if (rights.isRoot) return null;
  for (const cursor = new QueryCursor(queries); cursor.next();) {
    if (cursor.isGet) {
      if (rights.mayReadKey(queries, cursor.keyStart, cursor.keyEnd)) continue;
      return { kind: "key", access: "read", key: queries.slice(cursor.keyStart, cursor.keyEnd) };
    }
    const lack = lackOfQuery(cursor.decode(), rights);
    if (lack !== null) return lack;
  }
  return null;
}

export function lackOfQuery(query: Query, rights: Rights): Lack | null {
  switch (query.kind) {
    case "get":
    case "history":
      return rights.mayReadKey(query.key) ? null : { kind: "key", access: "read", key: query.key.slice() };
    case "range":
    case "count":
    case "changes":
      return rights.mayRead(query) ? null : { kind: "range", access: "read", range: copied(query) };
    case "lease": // its keys are looked at in the answer
    case "leases":
    case "aliases":
    case "settings":
      return null;
    default:
      return unreachable(query);
  }
}

/** Whether commands renew or revoke leases. The affected keys are known only at apply time. */
export function touchesLeases(commands: Uint8Array): boolean {
  if (areOfSingleKeys(commands)) return false;
  for (const cursor = new CommandCursor(commands); cursor.next();) {
    if (cursor.kind === "once" && touchesLeases(decodeOnce(cursor.body()).commands)) return true;
    if (cursor.kind !== "lease") continue;
    const command = decodeLease(cursor.body());
    if (command.kind === "revoke" || (command.kind === "renew" && !isPayloadMark(command.id))) return true;
  }
  return false;
}

function copied({ start, end }: KeyRange): KeyRange {
  return { start: start.slice(), end: end?.slice() ?? null };
}

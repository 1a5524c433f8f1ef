/** Client operations on single keys and ranges, and their encoding. */
import { unreachable } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import {
  type CommandCursor,
  keyBytes,
  writeDelete,
  writeDeleteRange,
  writeGet,
  writePut,
  writeRange,
} from "../../wire/mod.ts";
import { namedValue, type NamedValue, valueBytes } from "./versions.ts";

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

export function writeSimple(writer: ByteWriter, command: SimpleCommand): void {
  switch (command.kind) {
    case "put":
      writePut(writer, { ...command, key: keyBytes(command.key), value: valueBytes(command) });
      return;
    case "delete":
      writeDelete(writer, { key: keyBytes(command.key), ifRevision: command.ifRevision });
      return;
    case "deleteRange":
      writeDeleteRange(writer, { start: keyBytes(command.start), end: keyBytes(command.end) });
      return;
    default:
      unreachable(command);
  }
}

/** Reused, because runs make millions of requests. */
const writer = new ByteWriter(256);

export function encodeQuery(query: Query): Uint8Array {
  if (query.kind === "get") writeGet(writer, keyBytes(query.key));
  else writeRange(writer, { start: keyBytes(query.start), end: keyBytes(query.end), limit: null, keysOnly: false });
  return writer.take();
}

/** The command at `cursor`; null if it is not a simple command. */
export function simpleCommandAt(cursor: CommandCursor): SimpleCommand | null {
  switch (cursor.kind) {
    case "put": {
      const { ifRevision, lease, ttlMs } = cursor;
      return { kind: "put", key: cursor.keyText(), ...namedValue(cursor.valueView()), ifRevision, lease, ttlMs };
    }
    case "delete":
      return { kind: "delete", key: cursor.keyText(), ifRevision: cursor.ifRevision };
    case "deleteRange":
      return { kind: "deleteRange", start: cursor.keyText(), end: cursor.endText() ?? openEnd };
    default:
      return null;
  }
}

export function describeSimple(command: SimpleCommand): string {
  const condition = command.kind !== "deleteRange" && command.ifRevision !== null ? ` if ${command.ifRevision}` : "";
  switch (command.kind) {
    case "put":
      return `put ${command.key}=${command.value}${condition}${describeLeaseOptions(command)}`;
    case "delete":
      return `del ${command.key}${condition}`;
    case "deleteRange":
      return `del ${command.start}..${command.end}`;
    default:
      return unreachable(command);
  }
}

function describeLeaseOptions({ lease, ttlMs }: LeaseOptions): string {
  return lease > 0 ? ` on ${lease}` : ttlMs > 0 ? ` for ${ttlMs} ms` : "";
}

export function describeQuery(query: Query): string {
  return `${query.kind} ${query.kind === "get" ? query.key : `${query.start}..${query.end}`}`;
}

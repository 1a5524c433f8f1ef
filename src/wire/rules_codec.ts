/**
 * The encoding of changes to a cluster's access policy ("rules"): its users, its roles, and whether they are enforced.
 * Passwords appear only as digests. The effect of a change is defined elsewhere.
 *
 *     body of "rules"      changes back to back, applied atomically
 *     change               u8 operation, name, other name, u16 length, secret, [right]
 *     name                 u16 length, UTF-8
 *     right                u8 access (1: read, 2: write, 3: both), space name, u16 length, start, u16 length, end
 *     body of the result   if nothing changed: the reason and its subject, as two names
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { writeBodyCommand } from "./command_codec.ts";
import type { KeyRange } from "./common_fields.ts";

/** The type of access to the keys of a range. */
export type Access = "read" | "write" | "readwrite";

/** One permission of a role: access to one key range in one space. */
export interface Right extends KeyRange {
  readonly space: string;
  readonly access: Access;
}

/** The space that holds all keys until other spaces are created. */
export const defaultSpace = "default";

export type RulesChange = UserChange | RoleChange | EnforcementChange;

export type EnforcementChange =
  /** Requires a user for every later request. `secret` signs the users' tokens. */
  { readonly kind: "enable"; readonly secret: Uint8Array } | { readonly kind: "disable" };

export type UserChange =
  /** `secret` is the password digest. It is empty for a user that authenticates only by certificate. */
  | { readonly kind: "addUser"; readonly name: string; readonly secret: Uint8Array }
  | { readonly kind: "setPassword"; readonly name: string; readonly secret: Uint8Array }
  | { readonly kind: "deleteUser"; readonly name: string }
  /** Grants a role to a user, or revokes it. */
  | { readonly kind: "giveRole"; readonly name: string; readonly role: string }
  | { readonly kind: "takeRole"; readonly name: string; readonly role: string };

export type RoleChange =
  | { readonly kind: "addRole"; readonly name: string }
  | { readonly kind: "deleteRole"; readonly name: string }
  /** Grants a permission to a role, replacing any for exactly the same range, or revokes it. */
  | { readonly kind: "allow"; readonly name: string; readonly right: Right }
  | { readonly kind: "forbid"; readonly name: string; readonly right: Right };

const operations: Readonly<Record<RulesChange["kind"], number>> = {
  enable: 1,
  disable: 2,
  addUser: 3,
  setPassword: 4,
  deleteUser: 5,
  addRole: 6,
  deleteRole: 7,
  giveRole: 8,
  takeRole: 9,
  allow: 10,
  forbid: 11,
};

const accesses: readonly (Access | null)[] = [null, "read", "write", "readwrite"];
const noBytes = new Uint8Array(0);
const utf8 = new TextEncoder();
const textDecoder = new TextDecoder();

/** Appends one command that applies all of `changes` atomically. */
export function writeRules(writer: ByteWriter, changes: readonly RulesChange[]): void {
  const body = new ByteWriter();
  for (const change of changes) writeRulesChange(body, change);
  writeBodyCommand(writer, "rules", body.peek());
}

function writeRulesChange(writer: ByteWriter, change: RulesChange): void {
  writer.u8(operations[change.kind]);
  writeName(writer, "name" in change ? change.name : "");
  writeName(writer, "role" in change ? change.role : "");
  writeShortBytes(writer, "secret" in change ? change.secret : noBytes);
  if ("right" in change) writeRight(writer, change.right);
}

/** Throws {@link CorruptError}. */
export function decodeRules(body: Uint8Array): readonly RulesChange[] {
  return [...rulesChangesIn(body)];
}

/** Like {@link decodeRules}, but decodes each change on demand. */
export function* rulesChangesIn(body: Uint8Array): Generator<RulesChange, void, undefined> {
  for (const reader = new ByteReader(body); reader.remaining > 0;) yield readRulesChange(reader);
}

/** Throws {@link CorruptError} exactly if {@link decodeRules} does, but allocates nothing. */
export function checkRulesFormat(body: Uint8Array): void {
  for (const reader = new ByteReader(body); reader.remaining > 0;) {
    const operation = reader.u8();
    if (operation < operations.enable || operation > operations.forbid)
      throw new CorruptError(`unknown access policy operation ${operation}`);
    skipThreeFields(reader);
    if (operation !== operations.allow && operation !== operations.forbid) continue;
    readAccess(reader);
    skipThreeFields(reader);
  }
}

function skipThreeFields(reader: ByteReader): void {
  for (let field = 0; field < 3; field++) reader.skip(reader.u16());
}

function readRulesChange(reader: ByteReader): RulesChange {
  const operation = reader.u8();
  const name = readName(reader);
  const role = readName(reader);
  const secret = readShortBytes(reader);
  switch (operation) {
    case operations.enable:
      return { kind: "enable", secret };
    case operations.disable:
      return { kind: "disable" };
    case operations.addUser:
    case operations.setPassword:
      return { kind: operation === operations.addUser ? "addUser" : "setPassword", name, secret };
    case operations.deleteUser:
      return { kind: "deleteUser", name };
    case operations.addRole:
      return { kind: "addRole", name };
    case operations.deleteRole:
      return { kind: "deleteRole", name };
    case operations.giveRole:
    case operations.takeRole:
      return { kind: operation === operations.giveRole ? "giveRole" : "takeRole", name, role };
    case operations.allow:
    case operations.forbid:
      return { kind: operation === operations.allow ? "allow" : "forbid", name, right: readRight(reader) };
    default:
      throw new CorruptError(`unknown access policy operation ${operation}`);
  }
}

export function writeRight(writer: ByteWriter, { access, space, start, end }: Right): void {
  writer.u8(accesses.indexOf(access));
  writeName(writer, space);
  writeShortBytes(writer, start);
  writeShortBytes(writer, end ?? noBytes);
}

/** Throws {@link CorruptError}. */
export function readRight(reader: ByteReader): Right {
  const access = readAccess(reader);
  const space = readName(reader);
  const start = readShortBytes(reader);
  const end = readShortBytes(reader);
  return { access, space, start, end: end.length === 0 ? null : end };
}

function readAccess(reader: ByteReader): Access {
  const access = accesses[reader.u8()];
  if (access === null || access === undefined) throw new CorruptError("an unknown permission type");
  return access;
}

export function writeName(writer: ByteWriter, name: string): void {
  if (!isAscii(name)) return writeShortBytes(writer, utf8.encode(name));
  writer.u16(name.length);
  writer.latin1(name);
}

function isAscii(name: string): boolean {
  for (let at = 0; at < name.length; at++) if (name.charCodeAt(at) > 0x7f) return false;
  return true;
}

export function readName(reader: ByteReader): string {
  const length = reader.u16();
  return length === 0 ? "" : textDecoder.decode(reader.bytes(length));
}

/** Appends at most 65,535 bytes with their length. */
export function writeShortBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u16(bytes.length);
  writer.bytes(bytes);
}

/** Reads what {@link writeShortBytes} wrote. Returns a copy, which may be retained. */
export function readShortBytes(reader: ByteReader): Uint8Array {
  const length = reader.u16();
  return length === 0 ? noBytes : reader.bytes(length).slice();
}

/** Why an access policy change was rejected, and the name that the reason refers to. */
export interface RulesRejection {
  readonly reason:
    | "userExists"
    | "noUser"
    | "roleExists"
    | "noRole"
    | "hasRole"
    | "lacksRole"
    | "noRight"
    /** No user would be left who can change the access policy. */
    | "lastRoot"
    /** The root role always has all permissions. */
    | "rootRole"
    | "tooMany"
    | "enabled"
    | "disabled";
  readonly name: string;
}

/** The result body of a rejected change. */
export function encodeRulesRejection({ reason, name }: RulesRejection): Uint8Array {
  const writer = new ByteWriter(64);
  writeName(writer, reason);
  writeName(writer, name);
  return writer.take();
}

/** The inverse of {@link encodeRulesRejection}. */
export function readRulesRejection(body: Uint8Array): RulesRejection {
  const reader = new ByteReader(body);
  return { reason: readName(reader) as RulesRejection["reason"], name: readName(reader) };
}

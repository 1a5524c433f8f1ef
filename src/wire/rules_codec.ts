/**
 * The bytes of changes to the rules of a cluster: its users, its roles, and whether they are enforced. A password comes here as
 * its digest alone. What a change does is not known here.
 *
 *     body of "rules"      changes back to back: all of them take effect, or none
 *     change               u8 operation, name, other name, u16 length, secret, [right]
 *     name                 u16 length, UTF-8
 *     right                u8 access (1: read, 2: write, 3: both), name of the space, u16 length, start, u16 length, end
 *     body of the result   where nothing was changed: the reason and what it is about, two names
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { type KeyRange, writeBodyCommand } from "./command_codec.ts";

/** What may be done with the keys of a range. */
export type Access = "read" | "write" | "readwrite";

/** A part of what a role allows: access to the keys of one range in one space. */
export interface Right extends KeyRange {
  readonly space: string;
  readonly access: Access;
}

/** The space that all keys are in, until there are more. */
export const defaultSpace = "default";

export type RulesChange = UserChange | RoleChange | EnforcementChange;

export type EnforcementChange =
  /** From here on every request needs a user. `secret` signs their tokens. */
  { readonly kind: "enable"; readonly secret: Uint8Array } | { readonly kind: "disable" };

export type UserChange =
  /** `secret` is the digest of the password; empty: the user has none, and comes with a certificate. */
  | { readonly kind: "addUser"; readonly name: string; readonly secret: Uint8Array }
  | { readonly kind: "setPassword"; readonly name: string; readonly secret: Uint8Array }
  | { readonly kind: "deleteUser"; readonly name: string }
  /** Gives a role to a user, or takes it. */
  | { readonly kind: "giveRole"; readonly name: string; readonly role: string }
  | { readonly kind: "takeRole"; readonly name: string; readonly role: string };

export type RoleChange =
  | { readonly kind: "addRole"; readonly name: string }
  | { readonly kind: "deleteRole"; readonly name: string }
  /** Lets a role do something, in the place of what it may do with exactly these keys; or takes that from it. */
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
const text = new TextDecoder();

/** Appends one command that makes all of `changes`, or none. */
export function writeRules(writer: ByteWriter, changes: readonly RulesChange[]): void {
  const body = new ByteWriter();
  for (const change of changes) writeChangeOfRules(body, change);
  writeBodyCommand(writer, "rules", body.peek());
}

function writeChangeOfRules(writer: ByteWriter, change: RulesChange): void {
  writer.u8(operations[change.kind]);
  writeName(writer, "name" in change ? change.name : "");
  writeName(writer, "role" in change ? change.role : "");
  writeShort(writer, "secret" in change ? change.secret : noBytes);
  if ("right" in change) writeRight(writer, change.right);
}

/** Throws {@link CorruptError}. */
export function decodeRules(body: Uint8Array): readonly RulesChange[] {
  const reader = new ByteReader(body);
  const changes: RulesChange[] = [];
  while (reader.remaining > 0) changes.push(readChangeOfRules(reader));
  return changes;
}

function readChangeOfRules(reader: ByteReader): RulesChange {
  const operation = reader.u8();
  const name = readName(reader);
  const role = readName(reader);
  const secret = readShort(reader);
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
  writeShort(writer, start);
  writeShort(writer, end ?? noBytes);
}

/** Throws {@link CorruptError}. */
export function readRight(reader: ByteReader): Right {
  const access = accesses[reader.u8()];
  if (access === null || access === undefined) throw new CorruptError("an unknown permission type");
  const space = readName(reader);
  const start = readShort(reader);
  const end = readShort(reader);
  return { access, space, start, end: end.length === 0 ? null : end };
}

export function writeName(writer: ByteWriter, name: string): void {
  writeShort(writer, utf8.encode(name));
}

export function readName(reader: ByteReader): string {
  return text.decode(readShort(reader));
}

/** Appends at most 65,535 bytes with their length. */
export function writeShort(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u16(bytes.length);
  writer.bytes(bytes);
}

/** What {@link writeShort} wrote: bytes of their own, which may be kept. */
export function readShort(reader: ByteReader): Uint8Array {
  return reader.bytes(reader.u16()).slice();
}

/** Why rules were not changed, and whom or what that is about. */
export interface RulesProblem {
  readonly reason:
    | "userExists"
    | "noUser"
    | "roleExists"
    | "noRole"
    | "hasRole"
    | "lacksRole"
    | "noRight"
    /** Nobody could change the rules any more. */
    | "lastRoot"
    /** The role root may do everything, always. */
    | "rootRole"
    | "tooMany"
    | "enabled"
    | "disabled";
  readonly name: string;
}

/** The body of the result of a change that was not made. */
export function rulesProblemBody({ reason, name }: RulesProblem): Uint8Array {
  const writer = new ByteWriter(64);
  writeName(writer, reason);
  writeName(writer, name);
  return writer.take();
}

/** The inverse of {@link rulesProblemBody}. */
export function readRulesProblem(body: Uint8Array): RulesProblem {
  const reader = new ByteReader(body);
  return { reason: readName(reader) as RulesProblem["reason"], name: readName(reader) };
}

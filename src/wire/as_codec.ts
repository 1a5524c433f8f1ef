/**
 * The encoding of a command that runs with a user's permissions. Used if the affected keys are known only at apply
 * time, as when a lease is revoked. All other commands are authorized before they are written to the log.
 *
 *     body of "as"       name of the user, command
 *     body of "within"   u16 count, rights, command: for stores that do not know the users
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { CommandCursor, writeBodyCommand } from "./command_codec.ts";
import { readName, readRight, type Right, writeName, writeRight } from "./rules_codec.ts";

/** Appends an encoded command, to be run as `user`. */
export function writeAsUser(writer: ByteWriter, user: string, command: Uint8Array): void {
  const body = new ByteWriter(command.length + 64);
  writeName(body, user);
  body.bytes(command);
  writeBodyCommand(writer, "as", body.peek());
}

/** The user, and a cursor positioned on the command. Throws {@link CorruptError}. */
export function decodeAsUser(body: Uint8Array): { readonly user: string; readonly command: CommandCursor } {
  const reader = new ByteReader(body);
  const user = readName(reader);
  const command = new CommandCursor(reader.bytes(reader.remaining));
  if (!command.next()) throw new CorruptError("a user without a command");
  return { user, command };
}

/** Appends an encoded command, restricted to the permissions in `rights`. */
export function writeWithRights(writer: ByteWriter, rights: readonly Right[], command: Uint8Array): void {
  const body = new ByteWriter(command.length + 64);
  body.u16(rights.length);
  for (const right of rights) writeRight(body, right);
  body.bytes(command);
  writeBodyCommand(writer, "within", body.peek());
}

/** The permissions, and a cursor positioned on the command. Throws {@link CorruptError}. */
export function decodeWithRights(body: Uint8Array): {
  readonly rights: readonly Right[];
  readonly command: CommandCursor;
} {
  const reader = new ByteReader(body);
  const rights = Array.from({ length: reader.u16() }, () => readRight(reader));
  const command = new CommandCursor(reader.bytes(reader.remaining));
  if (!command.next()) throw new CorruptError("permissions without a command");
  return { rights, command };
}

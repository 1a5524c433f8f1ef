/**
 * The encoding of changes to the directory of spaces, which is stored in the log of the `default` group. Each change
 * creates, modifies or removes one space. The effect of a change is defined elsewhere.
 *
 *     body of "space"      u8 operation, then
 *       1 create             space without its id
 *       2 change             u32 id, u8 parts (1: voters, 2: quota), [voters], [u53 quota]
 *       3 remove             u32 id
 *     space                name, ids of the founders, voters, u53 quota
 *     name                 u16 length, UTF-8
 *     ids                  u16 count, u32 each
 *     voters               u8 0: those of `default`; 1: ids
 *     body of the result   of a creation: u32 id. If nothing changed: the reason and its subject, as two names
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import type { GroupId, NodeId } from "../raft/mod.ts";
import { isSpaceName } from "../lib/space_name.ts";
import { writeBodyCommand } from "./command_codec.ts";
import { readName, writeName } from "./rules_codec.ts";

/** A separate store within the cluster, replicated by its own Raft group. */
export interface Space {
  /** The id of its Raft group. Never reused after removal. */
  readonly id: GroupId;
  readonly name: string;
  /** The voters of its initial configuration, so that every node creates the group identically. */
  readonly founders: readonly NodeId[];
  /** The desired voters; null to track the voters of `default`. */
  readonly voters: readonly NodeId[] | null;
  /** The size of its keys and values beyond which it rejects more; 0 for no limit. */
  readonly quotaBytes: number;
}

export type NewSpace = Omit<Space, "id">;

export type SpaceChange =
  | ({ readonly kind: "create" } & NewSpace)
  /** Omitted fields are unchanged. */
  | ({ readonly kind: "change"; readonly id: GroupId } & Partial<Pick<Space, "voters" | "quotaBytes">>)
  | { readonly kind: "remove"; readonly id: GroupId };

const operations: Readonly<Record<SpaceChange["kind"], number>> = { create: 1, change: 2, remove: 3 };
const flagVoters = 1;
const flagQuota = 2;

/** Appends one command that creates, changes or removes a space. */
export function writeSpaceChange(writer: ByteWriter, change: SpaceChange): void {
  const body = new ByteWriter(64);
  body.u8(operations[change.kind]);
  if (change.kind === "create") writeSpace(body, change);
  else body.u32(change.id);
  if (change.kind === "change") {
    const { voters, quotaBytes } = change;
    body.u8((voters === undefined ? 0 : flagVoters) | (quotaBytes === undefined ? 0 : flagQuota));
    if (voters !== undefined) writeVoters(body, voters);
    if (quotaBytes !== undefined) body.u53(quotaBytes);
  }
  writeBodyCommand(writer, "space", body.peek());
}

/** Throws {@link CorruptError}. */
export function decodeSpaceChange(body: Uint8Array): SpaceChange {
  const reader = new ByteReader(body);
  const change = readSpaceChange(reader);
  if (reader.remaining > 0) throw new CorruptError("bytes after the change of a space");
  return change;
}

function readSpaceChange(reader: ByteReader): SpaceChange {
  const operation = reader.u8();
  switch (operation) {
    case operations.create:
      return { kind: "create", ...readSpace(reader) };
    case operations.change: {
      const id = reader.u32();
      const flags = reader.u8();
      if (flags > (flagVoters | flagQuota)) throw new CorruptError(`unknown space fields ${flags}`);
      return {
        kind: "change",
        id,
        ...((flags & flagVoters) !== 0 && { voters: readVoters(reader) }),
        ...((flags & flagQuota) !== 0 && { quotaBytes: reader.u53() }),
      };
    }
    case operations.remove:
      return { kind: "remove", id: reader.u32() };
    default:
      throw new CorruptError(`unknown operation ${operation} on spaces`);
  }
}

export function writeSpace(writer: ByteWriter, { name, founders, voters, quotaBytes }: NewSpace): void {
  writeName(writer, name);
  writeIds(writer, founders);
  writeVoters(writer, voters);
  writer.u53(quotaBytes);
}

/** Throws {@link CorruptError}. */
export function readSpace(reader: ByteReader): NewSpace {
  const name = readName(reader);
  if (!isSpaceName(name)) throw new CorruptError("an invalid space name");
  const founders = readIds(reader);
  if (founders.length === 0) throw new CorruptError("a space without initial voters");
  return { name, founders, voters: readVoters(reader), quotaBytes: reader.u53() };
}

function writeVoters(writer: ByteWriter, voters: readonly NodeId[] | null): void {
  writer.u8(voters === null ? 0 : 1);
  if (voters !== null) writeIds(writer, voters);
}

function readVoters(reader: ByteReader): readonly NodeId[] | null {
  const form = reader.u8();
  if (form > 1) throw new CorruptError("voters of a form that is not known");
  if (form === 0) return null;
  const voters = readIds(reader);
  if (voters.length === 0) throw new CorruptError("a space without voters");
  return voters;
}

function writeIds(writer: ByteWriter, ids: readonly NodeId[]): void {
  writer.u16(ids.length);
  for (const id of ids) writer.u32(id);
}

/** Reads strictly ascending ids, as a configuration requires. */
function readIds(reader: ByteReader): readonly NodeId[] {
  const count = reader.u16();
  if (count * 4 > reader.remaining) throw new CorruptError("truncated");
  const ids = Array.from({ length: count }, () => reader.u32());
  if (!ids.every((id, position) => id > (ids[position - 1] ?? 0)))
    throw new CorruptError("ids of nodes that do not ascend from 1");
  return ids;
}

/** Why a change to the directory was rejected, and the name that the reason refers to. */
export interface SpaceRejection {
  readonly reason:
    | "exists"
    /** No space with this id exists, or it was removed. */
    | "noSpace"
    | "tooMany";
  readonly name: string;
}

/** The body of the result of a creation. */
export function spaceIdBody(id: GroupId): Uint8Array {
  const writer = new ByteWriter(4);
  writer.u32(id);
  return writer.take();
}

/** The inverse of {@link spaceIdBody}. */
export function readSpaceId(body: Uint8Array): GroupId {
  return new ByteReader(body).u32();
}

/** The result body of a rejected change. */
export function encodeSpaceRejection({ reason, name }: SpaceRejection): Uint8Array {
  const writer = new ByteWriter(64);
  writeName(writer, reason);
  writeName(writer, name);
  return writer.take();
}

/** The inverse of {@link encodeSpaceRejection}. */
export function readSpaceRejection(body: Uint8Array): SpaceRejection {
  const reader = new ByteReader(body);
  return { reason: readName(reader) as SpaceRejection["reason"], name: readName(reader) };
}

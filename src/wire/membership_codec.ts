/**
 * The canonical encoding of a configuration as the payload of a `membership` entry: equal configurations have equal
 * bytes. Rejects any configuration that no correct leader would propose, since it would take effect once appended.
 *
 *     u8 version, five lists of ids (u16 count, u32 ids): voters, outgoing, learners, learnersNext, retired;
 *     u16 count of servers, each u32 id and two texts (u16 length, UTF-8);
 *     u16 count of bindings, each u32 id and u53 number of a directory: since version 2
 */
import { assert } from "../lib/assert.ts";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError, UnknownVersionError } from "../lib/errors.ts";
import type { Binding, Membership, MembershipCodec, NodeId, Server } from "../raft/mod.ts";

/** A higher version comes from a newer build, whose configurations this build may misinterpret (rule X4). */
const version = 2;

/** The maximum cluster size. Each member costs the leader a stream, and large quorums are slow. */
export const membersMax = 64;
/** The maximum number of retired ids, limited by the encoded count. */
export const retiredMax = 0xffff;
/** The longest `host:port`, in bytes: a DNS name of 253, brackets, and the port. */
const addressBytesMax = 300;

const utf8 = new TextEncoder();
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/** The codec passed to the core. */
export const membershipCodec: MembershipCodec = { encode: encodeMembership, decode: decodeMembership };

/** Encodes a valid configuration into a new buffer. */
export function encodeMembership(membership: Membership): Uint8Array {
  const violation = membershipViolation(membership);
  assert(violation === null, `cannot encode a configuration: ${violation ?? ""}`);
  const writer = new ByteWriter();
  writer.u8(version);
  for (const ids of listsOf(membership)) {
    writer.u16(ids.length);
    for (const id of ids) writer.u32(id);
  }
  writer.u16(membership.servers.length);
  for (const { id, replicate, service } of membership.servers) {
    writer.u32(id);
    writeText(writer, replicate);
    writeText(writer, service);
  }
  writer.u16(membership.directories.length);
  for (const { id, directory } of membership.directories) {
    writer.u32(id);
    writer.u53(directory);
  }
  return writer.take();
}

/**
 * Decodes a whole payload written by this or an earlier version of {@link encodeMembership}. Throws {@link
 * CorruptError} for anything else.
 */
export function decodeMembership(payload: Uint8Array): Membership {
  const reader = new ByteReader(payload);
  const found = reader.u8();
  if (found < 1 || found > version)
    throw new UnknownVersionError(
      `a configuration of version ${found}, but this proa supports only those up to ${version}`,
    );
  // Properties are evaluated top to bottom, so they must be in the order of `listsOf`.
  const membership = {
    voters: readIds(reader),
    outgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    retired: readIds(reader),
    servers: readServers(reader),
    directories: found === 1 ? [] : readBindings(reader),
  };
  if (reader.remaining > 0) throw new CorruptError("more bytes than a configuration has");
  const violation = membershipViolation(membership);
  if (violation !== null) throw new CorruptError(`not a configuration: ${violation}`);
  return membership;
}

function listsOf({ voters, outgoing, learners, learnersNext, retired }: Membership): readonly (readonly NodeId[])[] {
  return [voters, outgoing, learners, learnersNext, retired];
}

/** Why a configuration is invalid; null if it is valid. */
function membershipViolation(membership: Membership): string | null {
  const { voters, outgoing, learners, learnersNext, retired, servers, directories } = membership;
  const serverIds = servers.map((server) => server.id);
  const boundIds = directories.map((binding) => binding.id);
  if (![...listsOf(membership), serverIds, boundIds].every(isAscending)) return "its ids do not ascend from 1";
  if (voters.length === 0) return "there are no voters";
  const allVoters = new Set([...voters, ...outgoing]);
  const members = new Set([...allVoters, ...learners]);
  if (members.size > membersMax) return `more than ${membersMax} members`;
  if (retired.length > retiredMax) return `more than ${retiredMax} retired ids`;
  if (learners.some((id) => allVoters.has(id))) return "a learner votes";
  const incoming = new Set(voters);
  const leaving = new Set(outgoing);
  if (learnersNext.some((id) => incoming.has(id) || !leaving.has(id)))
    return "a future learner is not an outgoing voter";
  if (retired.some((id) => members.has(id))) return "a retired id is a member";
  if (serverIds.some((id) => !members.has(id))) return "an address of a non-member";
  if (boundIds.some((id) => !members.has(id))) return "a directory of a non-member";
  if (!directories.every(({ directory }) => Number.isSafeInteger(directory) && directory > 0))
    return "a directory without a number";
  if (servers.some(({ replicate, service }) => isTooLong(replicate) || isTooLong(service)))
    return "an address too long";
  return null;
}

function isAscending(ids: readonly NodeId[]): boolean {
  return ids.every((id, position) => Number.isInteger(id) && id > (ids[position - 1] ?? 0) && id <= 0xffff_ffff);
}

function isTooLong(address: string): boolean {
  return utf8.encode(address).length > addressBytesMax;
}

function writeText(writer: ByteWriter, text: string): void {
  const bytes = utf8.encode(text);
  writer.u16(bytes.length);
  writer.bytes(bytes);
}

function readIds(reader: ByteReader): readonly NodeId[] {
  return Array.from({ length: countOf(reader, 4) }, () => reader.u32());
}

function readServers(reader: ByteReader): readonly Server[] {
  return Array.from({ length: countOf(reader, 8) }, () => ({
    id: reader.u32(),
    replicate: readText(reader),
    service: readText(reader),
  }));
}

function readBindings(reader: ByteReader): readonly Binding[] {
  return Array.from({ length: countOf(reader, 12) }, () => ({ id: reader.u32(), directory: reader.u53() }));
}

/**
 * Reads the count of the following elements, of at least `bytesMin` each, and checks it against the remaining bytes.
 */
function countOf(reader: ByteReader, bytesMin: number): number {
  const count = reader.u16();
  if (count * bytesMin > reader.remaining) throw new CorruptError("truncated");
  return count;
}

function readText(reader: ByteReader): string {
  const bytes = reader.bytes(reader.u16());
  try {
    return strictUtf8.decode(bytes);
  } catch (error) {
    if (error instanceof TypeError) throw new CorruptError("an address is not UTF-8", { cause: error });
    throw error;
  }
}

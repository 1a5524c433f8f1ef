/**
 * Maps each message to a kind number and a positional array of fields. Rejects fields that do not fit the kind. Frames,
 * addresses and frame checksums are handled elsewhere.
 */
import { unreachable } from "../lib/assert.ts";
import { crc32 } from "../lib/checksum.ts";
import { CorruptError, UnknownVersionError } from "../lib/errors.ts";
import type {
  AppendEntries,
  AppendEntriesResponse,
  DirectoryNumber,
  EntryId,
  GroupId,
  Heartbeat,
  Message,
  MessageKind,
  NodeId,
  Term,
} from "../raft/mod.ts";
import { fieldsOfChunk, readChunk } from "./chunk_codec.ts";
import { readEntries, type EntryBytes } from "./entry_codec.ts";
import type { Field, FieldReader } from "./msgpack.ts";

/** A message's group, sender and receiver, from the frame header. */
export interface Route {
  readonly group: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
}

const kindNumbers: Readonly<Record<MessageKind, number>> = {
  RequestPreVote: 1,
  RequestPreVoteResponse: 2,
  RequestVote: 3,
  RequestVoteResponse: 4,
  AppendEntries: 5,
  AppendEntriesResponse: 6,
  Heartbeat: 7,
  HeartbeatResponse: 8,
  ReadIndex: 9,
  ReadIndexResponse: 10,
  TimeoutNow: 11,
  InstallSnapshot: 12,
  InstallSnapshotResponse: 13,
  Removed: 14,
  DirectoryRefused: 15,
  Pulse: 16,
  HealthReport: 17,
  Propose: 18,
};

const lastKind = Math.max(...Object.values(kindNumbers));

/** The number of a kind on the wire. Numbers are never reused. */
export function kindNumber(kind: MessageKind): number {
  return kindNumbers[kind];
}

/**
 * The fields of `message` in their order: term and directory, then those of its kind. Route and entries travel
 * elsewhere in the frame.
 */
export function fieldsOf(message: Message): readonly Field[] {
  return [message.term, message.directory, ...ownFieldsOf(message)];
}

function ownFieldsOf(message: Message): readonly Field[] {
  switch (message.kind) {
    case "RequestPreVote":
      return [message.lastLog.index, message.lastLog.term];
    case "RequestPreVoteResponse":
      return [message.granted, message.campaignTerm];
    case "RequestVote":
      return [message.lastLog.index, message.lastLog.term, message.transfer];
    case "RequestVoteResponse":
      return [message.granted];
    case "AppendEntries":
      return [message.previous.index, message.previous.term, message.commitIndex, message.session];
    case "AppendEntriesResponse":
      return [message.session, message.boot, ...fieldsOfOutcome(message.outcome)];
    case "InstallSnapshot":
      return [...fieldsOfChunk(message)];
    case "InstallSnapshotResponse":
      return [message.session, message.boot, message.index, ...fieldsOfReceived(message.received)];
    case "Heartbeat":
      return [message.commitIndex, message.round, packSession(message), ...quiesceFields(message)];
    case "HeartbeatResponse":
      return [message.round, message.session, message.boot, ...quiesceFields(message)];
    case "ReadIndex":
      return [message.request, message.boot, message.lease];
    case "ReadIndexResponse":
      return [message.request, message.boot, message.index, message.lease];
    case "TimeoutNow":
    case "Removed":
      return [];
    case "DirectoryRefused":
      return [message.refused];
    case "Propose":
    case "HealthReport":
      return [crc32(message.payload)];
    case "Pulse":
      return [message.boot];
    default:
      return unreachable(message);
  }
}

/**
 * Builds the message of kind number `kind` from `fields` and `entries`. Payloads are views of `entries`. Throws {@link
 * CorruptError} on an invalid kind, or on missing, extra or out-of-range fields or entries (rule L14). Throws {@link
 * UnknownVersionError} on a message that may come from a newer version (rule X4).
 */
export function messageOf(kind: number, route: Route, fields: FieldReader, entries: EntryBytes): Message {
  if (kind > lastKind) throw new UnknownVersionError("a message type that requires a newer proa");
  const isAppend = kind === kindNumbers.AppendEntries;
  if (!isAppend && entries.table.length > 0) throw new CorruptError("entries in a message that has none");
  if (
    !isAppend &&
    kind !== kindNumbers.InstallSnapshot &&
    kind !== kindNumbers.HealthReport &&
    kind !== kindNumbers.Propose &&
    entries.payloads.length > 0
  ) {
    throw new CorruptError("payloads in a message that has none");
  }
  const message = readMessage(kind, { ...route, term: fields.integer(), directory: fields.integer() }, fields, entries);
  fields.end();
  return message;
}

type Envelope = Route & { readonly term: Term; readonly directory: DirectoryNumber };

/** The literals below are evaluated top to bottom, so their properties must be in the order of {@link fieldsOf}. */
function readMessage(kind: number, envelope: Envelope, fields: FieldReader, entries: EntryBytes): Message {
  switch (kind) {
    case kindNumbers.RequestPreVote:
      return { kind: "RequestPreVote", ...envelope, lastLog: readEntryId(fields) };
    case kindNumbers.RequestPreVoteResponse:
      return { kind: "RequestPreVoteResponse", ...envelope, granted: fields.flag(), campaignTerm: fields.integer() };
    case kindNumbers.RequestVote:
      return { kind: "RequestVote", ...envelope, lastLog: readEntryId(fields), transfer: fields.flag() };
    case kindNumbers.RequestVoteResponse:
      return { kind: "RequestVoteResponse", ...envelope, granted: fields.flag() };
    case kindNumbers.AppendEntries:
      return readAppendEntries(envelope, fields, entries);
    case kindNumbers.AppendEntriesResponse:
      return readAppendEntriesResponse(envelope, fields);
    case kindNumbers.Heartbeat:
      return {
        kind: "Heartbeat",
        ...envelope,
        commitIndex: fields.integer(),
        round: fields.integer(),
        ...unpackSession(fields.integer()),
        ...readQuiesceFlag(fields),
      };
    case kindNumbers.HeartbeatResponse:
      return {
        kind: "HeartbeatResponse",
        ...envelope,
        round: fields.integer(),
        session: fields.integer() % sessionRange,
        boot: fields.integer(),
        ...readQuiesceFlag(fields),
      };
    case kindNumbers.ReadIndex:
      return {
        kind: "ReadIndex",
        ...envelope,
        request: fields.integer(),
        boot: fields.integer(),
        lease: fields.flag(),
      };
    case kindNumbers.ReadIndexResponse:
      return {
        kind: "ReadIndexResponse",
        ...envelope,
        request: fields.integer(),
        boot: fields.integer(),
        index: fields.integer(),
        lease: fields.flag(),
      };
    case kindNumbers.TimeoutNow:
      return { kind: "TimeoutNow", ...envelope };
    case kindNumbers.InstallSnapshot:
      return { kind: "InstallSnapshot", ...envelope, ...readChunk(fields, entries.payloads) };
    case kindNumbers.InstallSnapshotResponse:
      return {
        kind: "InstallSnapshotResponse",
        ...envelope,
        session: fields.integer(),
        boot: fields.integer(),
        index: fields.integer(),
        received: fields.flag() ? fields.integer() : null,
      };
    case kindNumbers.Removed:
      return { kind: "Removed", ...envelope };
    case kindNumbers.DirectoryRefused:
      return { kind: "DirectoryRefused", ...envelope, refused: fields.integer() };
    case kindNumbers.Propose:
    case kindNumbers.HealthReport:
      if (fields.integer() !== crc32(entries.payloads)) throw new CorruptError("a payload does not match its checksum");
      return {
        kind: kind === kindNumbers.Propose ? "Propose" : "HealthReport",
        ...envelope,
        payload: entries.payloads,
      };
    case kindNumbers.Pulse:
      return { kind: "Pulse", ...envelope, boot: fields.integer() };
    default:
      throw new CorruptError("unknown kind of message");
  }
}

const sessionRange = 2 ** 32;

/**
 * A heartbeat carries its session in the low 32 bits of a field, and `leaseMs + 1` in the high bits. Older builds drop
 * the connection on an additional field, but they echo this field without interpreting it.
 */
function packSession({ session, leaseMs }: Heartbeat): number {
  return leaseMs === undefined ? session : (leaseMs + 1) * sessionRange + session;
}

function unpackSession(field: number): Pick<Heartbeat, "session" | "leaseMs"> {
  if (field < sessionRange) return { session: field };
  return { session: field % sessionRange, leaseMs: Math.floor(field / sessionRange) - 1 };
}

/** This field is sent only in groups that can quiesce, because builds from before such groups do not know it. */
function quiesceFields({ quiescent = false }: { readonly quiescent?: boolean }): readonly Field[] {
  return quiescent ? [true] : [];
}

function readQuiesceFlag(fields: FieldReader): { readonly quiescent?: true } {
  if (!fields.hasMore) return {};
  if (!fields.flag()) throw new CorruptError("a flag that must be omitted when false");
  return { quiescent: true };
}

function readAppendEntries(envelope: Envelope, fields: FieldReader, bytes: EntryBytes): AppendEntries {
  const previous = readEntryId(fields);
  const { entries, unreadable } = readEntries(bytes, { previous, termMax: envelope.term });
  return {
    kind: "AppendEntries",
    ...envelope,
    previous,
    entries,
    commitIndex: fields.integer(),
    session: fields.integer(),
    ...(unreadable === null ? {} : { unreadable }),
  };
}

function readAppendEntriesResponse(envelope: Envelope, fields: FieldReader): AppendEntriesResponse {
  return {
    kind: "AppendEntriesResponse",
    ...envelope,
    session: fields.integer(),
    boot: fields.integer(),
    outcome: readOutcome(fields),
  };
}

function fieldsOfOutcome(outcome: AppendEntriesResponse["outcome"]): readonly Field[] {
  switch (outcome.kind) {
    case "accepted":
      return [outcomes.accepted, outcome.matchIndex];
    case "rejected":
      return [outcomes.rejected, outcome.previousIndex, outcome.hint.index, outcome.hint.term];
    case "unreadable":
      return [outcomes.unreadable, outcome.matchIndex];
    default:
      return unreachable(outcome);
  }
}

const outcomes = { accepted: 1, rejected: 2, unreadable: 3 } as const;

function readOutcome(fields: FieldReader): AppendEntriesResponse["outcome"] {
  switch (fields.integer()) {
    case outcomes.accepted:
      return { kind: "accepted", matchIndex: fields.integer() };
    case outcomes.rejected:
      return { kind: "rejected", previousIndex: fields.integer(), hint: readEntryId(fields) };
    case outcomes.unreadable:
      return { kind: "unreadable", matchIndex: fields.integer() };
    default:
      throw new CorruptError("unknown outcome of an append");
  }
}

function fieldsOfReceived(received: number | null): readonly Field[] {
  return received === null ? [false] : [true, received];
}

function readEntryId(fields: FieldReader): EntryId {
  return { index: fields.integer(), term: fields.integer() };
}

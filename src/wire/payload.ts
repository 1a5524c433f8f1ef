/** Batches of commands: their validation on receipt, and the entry payload that apply reads. */
import { unreachable } from "../lib/assert.ts";
import { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError, WrongFormatError } from "../lib/errors.ts";
import { decodeAsUser, decodeWithRights } from "./as_codec.ts";
import { CommandCursor, areSingleKeyCommands, decodeCompact } from "./command_codec.ts";
import {
  type BatchCheck,
  type CommandLimits,
  hasLevel,
  type ValidationFailure,
  validateBoundLength,
  validateKeyLength,
  validationFailure,
  validateValueLength,
} from "./limits.ts";
import { decodeLease, validateClientLeaseCommand, validateTtl } from "./lease_codec.ts";
import { decodeLevel, featureLevels } from "./level.ts";
import { decodeOnce } from "./once_codec.ts";
import { decodeQuery, validateQuery } from "./query_codec.ts";
import { isStorableName } from "./common_fields.ts";
import { checkRulesFormat } from "./rules_codec.ts";
import { decodeSettings, validateSettings } from "./settings_codec.ts";
import { decodeSpaceChange } from "./space_codec.ts";
import { decodeTime } from "./time_codec.ts";
import { comparesRanges, decodeTxn, validateTxn } from "./txn_codec.ts";
import { decodeRecordChanges } from "./records_codec.ts";

/** The first byte of the payload of a `commands` entry. */
export const payloadVersion = 1;
/**
 * The first byte if a stamp follows: the access policy revision that authorized the commands. Requires the feature
 * level `users` ({@link featureLevels}).
 */
export const stampedPayloadVersion = 16;
const stampBytes = 8;

/** The maximum size of a payload header. Bytes. */
export const payloadHeaderBytesMax = 1 + stampBytes;

/** The size of the payload header for this stamp. A stamp of 0 is not written. Bytes. */
export function payloadHeaderBytes(stamp: number): number {
  return stamp === 0 ? 1 : payloadHeaderBytesMax;
}

export function writePayloadHeader(writer: ByteWriter, stamp: number): void {
  writer.u8(stamp === 0 ? payloadVersion : stampedPayloadVersion);
  if (stamp !== 0) writer.u53(stamp);
}

/** The access policy revision that authorized a payload's commands; 0 if they were not checked. */
export function payloadStamp(payload: Uint8Array): number {
  return payload[0] === stampedPayloadVersion ? new ByteReader(payload.subarray(1)).u53() : 0;
}

/**
 * Validates received commands before anything is written: format, limits, and that there is at least one (rule X4).
 * Commands that pass will be applied.
 */
export function validateCommands(commands: Uint8Array, limits: CommandLimits): BatchCheck {
  return validateNested(topLevel, commands, limits);
}

function validateNested(enclosing: NestingContext, commands: Uint8Array, limits: CommandLimits): BatchCheck {
  const cursor = new CommandCursor(commands);
  let count = 0;
  try {
    for (; cursor.next(); count++) {
      // commandProblem decodes these two kinds completely.
      const isDecoded = cursor.kind === "txn" || (cursor.kind === "once" && !enclosing.hasRequestId);
      if (!isDecoded) checkBody(cursor, enclosing);
      const failure = validateCommand(cursor, limits);
      if (failure !== null) return failure;
    }
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return validationFailure("INVALID_REQUEST", `Cannot read command ${count + 1} of the request: ${error.message}`);
  }
  if (count === 0) return validationFailure("INVALID_REQUEST", "Cannot write: the request holds no command");
  return { ok: true, count };
}

const upgradeNeeded = validationFailure(
  "UPGRADE_NEEDED",
  "Cannot write: the cluster has not agreed on feature level 4",
);

function validateCommand(cursor: CommandCursor, limits: CommandLimits): ValidationFailure | null {
  switch (cursor.kind) {
    case "put":
    case "delete":
    case "deleteRange":
    case "query":
      return validateOperation(cursor, limits);
    case "set":
      return validateSettings(decodeSettings(cursor.body()), limits.level ?? 0);
    case "txn":
      return validateTxnBody(cursor.body(), limits);
    case "once": {
      const { origin, commands } = decodeOnce(cursor.body());
      return origin !== undefined && !hasLevel(limits, featureLevels.origins)
        ? upgradeNeeded
        : validateOnceBatch(commands, limits);
    }
    case "lease": {
      const command = decodeLease(cursor.body());
      const needsLevel =
        command.kind === "grant" && command.etcd !== undefined && !hasLevel(limits, featureLevels.etcd);
      return needsLevel ? upgradeNeeded : validateClientLeaseCommand(command);
    }
    case "compact":
      return validationFailure("INVALID_REQUEST", "Cannot compact: only the leader may issue this command");
    case "rules":
      if (limits.isOtherSpace !== true && hasLevel(limits, featureLevels.users))
        return limits.checkRules?.(cursor.body()) ?? null;
      return validationFailure(
        "INVALID_REQUEST",
        "Cannot change users and roles: raise the feature level first with POST /v1/level",
      );
    case "space":
      if (limits.isOtherSpace !== true && hasLevel(limits, featureLevels.spaces))
        return validateSpaceChange(cursor.body());
      return validationFailure(
        "INVALID_REQUEST",
        "Cannot change spaces: raise the default space's feature level first with POST /v1/level",
      );
    case "records":
      if (limits.isOtherSpace !== true && hasLevel(limits, featureLevels.records)) return null;
      return validationFailure(
        "INVALID_REQUEST",
        "Cannot change cluster records: the cluster has not agreed on feature level 4",
      );
    case "as":
    case "within":
      return validationFailure(
        "INVALID_REQUEST",
        "Cannot act as a user: only the leader may attach a user to a command",
      );
    case "level":
      return validationFailure(
        "INVALID_REQUEST",
        "Cannot set the feature level: only the leader may issue this command",
      );
    case "time":
      return validationFailure("INVALID_REQUEST", "Cannot record the time: only the leader may issue this command");
    default:
      return unreachable(cursor.kind);
  }
}

/** Validates one of the commands that a transaction can hold. */
export function validateOperation(cursor: CommandCursor, limits: CommandLimits): ValidationFailure | null {
  switch (cursor.kind) {
    case "put":
      return (
        validateKeyLength("put", cursor.keyLength) ??
        validateValueLength("put", cursor.restLength, limits) ??
        (cursor.ttlMs === 0 ? null : validateTtl("put", cursor.ttlMs))
      );
    case "delete":
      return validateKeyLength("delete", cursor.keyLength);
    case "deleteRange":
      return (
        validateBoundLength("delete", "start", cursor.keyLength) ??
        validateBoundLength("delete", "end", cursor.restLength)
      );
    default:
      return validateQuery(decodeQuery(cursor.body()));
  }
}

function validateSpaceChange(body: Uint8Array): ValidationFailure | null {
  const change = decodeSpaceChange(body);
  if (change.kind !== "create" || isStorableName(change.name)) return null;
  return validationFailure("INVALID_REQUEST", "Cannot create the space: its name is invalid");
}

function validateTxnBody(body: Uint8Array, limits: CommandLimits): ValidationFailure | null {
  const txn = decodeTxn(body);
  if (!hasLevel(limits, featureLevels.ranges) && comparesRanges(txn))
    return validationFailure(
      "UPGRADE_NEEDED",
      "Cannot compare ranges: the cluster has not agreed on the required feature level",
    );
  const failure = validateTxn(txn, (operation) => validateOperation(operation, limits), limits.txnOperationsMax);
  if (failure !== null || hasLevel(limits, featureLevels.etcd) || limits.txnOperationsMax === undefined) return failure;
  return validateTxn(txn, () => null) === null ? null : upgradeNeeded; // Older builds know only the default limit.
}

/** Validates the commands of a request with an id. */
function validateOnceBatch(commands: Uint8Array, limits: CommandLimits): ValidationFailure | null {
  const check = validateNested({ ...topLevel, hasRequestId: true }, commands, limits);
  return check.ok ? null : check;
}

/**
 * A cursor over the commands of an entry's payload. Validates all of them first, because apply cannot roll back after
 * an error halfway. Throws {@link CorruptError}.
 */
export function payloadCursor(payload: Uint8Array): CommandCursor {
  const version = payload[0];
  if (version !== payloadVersion && version !== stampedPayloadVersion)
    throw new WrongFormatError(`unknown payload version ${version}`, version);
  const stamp = payloadStamp(payload);
  const commands = payload.subarray(payloadHeaderBytes(stamp));
  const check = new CommandCursor(commands);
  while (check.next()) checkBody(check);
  return new CommandCursor(commands);
}

/** The highest revision that a valid payload compacts to, or 0 if the payload holds no compaction. */
export function compactionIn(payload: Uint8Array): number {
  const commands = payload.subarray(payloadHeaderBytes(payloadStamp(payload)));
  if (areSingleKeyCommands(commands)) return 0;
  let revision = 0;
  for (const cursor = new CommandCursor(commands); cursor.next();)
    if (cursor.kind === "compact") revision = Math.max(revision, decodeCompact(cursor.body()));
  return revision;
}

/** Why this build cannot apply a payload that a newer build wrote (rule X4); null if it can. */
export function unsupportedPayloadReason(payload: Uint8Array): string | null {
  try {
    payloadCursor(payload);
    return null;
  } catch (error) {
    if (error instanceof CorruptError) return error.message;
    throw error;
  }
}

/** The commands that enclose a command. Each kind may occur once, which bounds the depth of every walk over commands. */
interface NestingContext {
  readonly hasRequestId: boolean;
  readonly hasUser: boolean;
}

const topLevel: NestingContext = { hasRequestId: false, hasUser: false };

/** Throws {@link CorruptError} if the command's body is malformed. */
function checkBody(cursor: CommandCursor, enclosing = topLevel): void {
  switch (cursor.kind) {
    case "put":
    case "delete":
    case "deleteRange":
      return; // the cursor has read all of it
    case "compact":
      decodeCompact(cursor.body());
      return;
    case "set":
      decodeSettings(cursor.body());
      return;
    case "txn":
      decodeTxn(cursor.body());
      return;
    case "once": {
      if (enclosing.hasRequestId) throw new CorruptError("a request with an id inside of another");
      const inside = { ...enclosing, hasRequestId: true };
      for (const nested = new CommandCursor(decodeOnce(cursor.body()).commands); nested.next();)
        checkBody(nested, inside);
      return;
    }
    case "lease":
      decodeLease(cursor.body());
      return;
    case "level":
      decodeLevel(cursor.body());
      return;
    case "time":
      decodeTime(cursor.body());
      return;
    case "rules":
      checkRulesFormat(cursor.body());
      return;
    case "records":
      decodeRecordChanges(cursor.body());
      return;
    case "space":
      decodeSpaceChange(cursor.body());
      return;
    case "as":
    case "within": {
      if (enclosing.hasUser) throw new CorruptError("a user that acts as another");
      const { command } = cursor.kind === "as" ? decodeAsUser(cursor.body()) : decodeWithRights(cursor.body());
      checkBody(command, { ...enclosing, hasUser: true });
      return;
    }
    case "query":
      throw new CorruptError("a query outside of a transaction");
    default:
      unreachable(cursor.kind);
  }
}

/**
 * What an apply records beside its keys, and the queries that read those records. Both operations stand only at the end of a
 * branch of a transaction, in this order, and take effect only if the branch has changed a key. The result of a check needs
 * no change. They require the feature level `configurations`.
 *
 *     types        entries to the end: u16 keyLength, key, type
 *     type         u8 flags (1: slashes, 2: numbers, 4: none), u8 kind, [u16 count, u16 slashes], [u32 count, u32 numbers]
 *     deployment   u8 flags (1: subject, 2: check), u53 restores, u53 undoneTo, [u53 subject], [u8 check], prefix
 */
import type { ByteReader } from "../lib/bytes/byte_reader.ts";
import type { ByteWriter } from "../lib/bytes/byte_writer.ts";
import {
  bool,
  checked,
  codec,
  constant,
  encode,
  fields,
  flagged,
  flags,
  list,
  oneOf,
  orNull,
  repeated,
  rest,
  u16,
  u32,
  u53,
  type ValueOf,
} from "../lib/bytes/codec.ts";
import { CorruptError } from "../lib/errors.ts";
import { type KeyType, keyTypeOf, valueTypes } from "../lib/documents/value_types.ts";
import { writeBodyCommand } from "./command_codec.ts";
import { noBytes, optionalU53, shortBytes, shortText } from "./common_fields.ts";
import { readResponse, writeResponse } from "./response_codec.ts";

/** The entries of one `types` operation. A node checks them in one turn. */
export const typeChangesMax = 30_000;
/** A page of types ends at this many entries, or at this many bytes. */
export const typesPageLimits = { entriesMax: 10_000, bytesMax: 1024 * 1024 } as const;

const flagSlashes = 1;
const flagNumbers = 2;
const flagNone = 4;
const ascending = (numbers: readonly number[]): string | null =>
  numbers.length > 0 && numbers.every((number, at) => number > (numbers[at - 1] ?? -1)) ? null : "unordered positions";
const slashList = checked(list(u16, u16), ascending);
const numberList = checked(list(u32, u32), ascending);
/** Most keys share these. */
const plainTypes = valueTypes.map((type) => keyTypeOf(type));

/** Null stands for no record. Equal types have equal bytes. */
export const keyTypeBody = codec<KeyType | null>(
  (writer, keyType) => {
    if (keyType === null) return writer.u8(flagNone);
    const { type, slashes, numbers } = keyType;
    writer.u8((slashes.length > 0 ? flagSlashes : 0) | (numbers.length > 0 ? flagNumbers : 0));
    writer.u8(valueTypes.indexOf(type));
    if (slashes.length > 0) slashList.write(writer, slashes);
    if (numbers.length > 0) numberList.write(writer, numbers);
  },
  (reader) => {
    const bits = reader.u8();
    if (bits === flagNone) return null;
    const plain = plainTypes[reader.u8()];
    if (bits > flagNone || plain === undefined) throw new CorruptError("a type that is not known");
    if (bits === 0) return plain;
    const slashes = (bits & flagSlashes) === 0 ? plain.slashes : slashList.read(reader);
    return { ...plain, slashes, numbers: (bits & flagNumbers) === 0 ? plain.numbers : numberList.read(reader) };
  },
);

/** The record of one key. In an operation, a null type removes the record. The key is read as a view. */
export type TypeChange = ValueOf<typeof typeChange>;
const typeChange = fields({ key: shortBytes, type: keyTypeBody });
export const typeChanges = repeated(typeChange, typeChangesMax);

/** `accepted`: the deployment has passed a check, or a rollback that was no undo has restored it. It can then no longer fail. */
export type CheckState = ValueOf<typeof checkState>;
const checkState = oneOf(["pending", "failed", "accepted"], "an unknown state of a check");

/**
 * Makes the revision a deployment of `prefix`. If `restores` is not 0, the revision returns to the deployment of that number.
 * With a `subject` and without `restores`, it only records the result of that deployment's check.
 */
export type DeploymentOperation = ValueOf<typeof deploymentOperation>;
export const deploymentOperation = fields({
  flags,
  restores: u53,
  /** Not 0 for an undo that is part of a deployment: the revision whose keys and hotfixes it restores. */
  undoneTo: u53,
  /** The revision of a deployment. For a rollback in `then`, the transaction succeeds only while that deployment is in effect. */
  subject: flagged(1, u53, undefined),
  /** The state of the new deployment, or the new state of `subject`. */
  check: flagged(2, checkState, undefined),
  prefix: rest,
});
/** The `restores` of a return to keys that are no kept deployment. Its record has the number 0. */
export const restoresNone = Number.MAX_SAFE_INTEGER;

/** Appends the operation to a branch, after its puts and deletes. */
export function writeTypeChanges(branch: ByteWriter, changes: readonly TypeChange[]): void {
  writeBodyCommand(branch, "types", encode(typeChanges, changes));
}

/** Appends the last operation of a branch. */
export function writeDeployment(branch: ByteWriter, operation: DeploymentOperation): void {
  writeBodyCommand(branch, "deployment", encode(deploymentOperation, operation));
}

const rangeFields = { start: shortBytes, end: orNull(shortBytes, noBytes) };

/** The types of a range at `revision`; null for the current one. `since` is a revision whose types the reader has, or null. */
export const typesQueryBody = fields({
  kind: constant("types"),
  revision: optionalU53,
  since: optionalU53,
  ...rangeFields,
});
export type TypesQuery = ValueOf<typeof typesQueryBody>;

const typesBody = fields({
  /** The types of this page stay the same from the requested revision up to this one. */
  validUntil: u53,
  /** Whether the range has the types that it had at `since`. The response then has no entries. */
  isUnchanged: bool,
  /** Where the next page starts. */
  next: orNull(shortBytes, noBytes),
  /** In key order. None has a null type. */
  entries: list(u32, typeChange),
});
export type TypesResponse = ValueOf<typeof typesBody> & { readonly revision: number };

export function writeTypesResponse(writer: ByteWriter, response: TypesResponse): void {
  writeResponse(writer, response.revision, typesBody, response);
}

/** Keys are views. Throws {@link CorruptError}, COMPACTED or FUTURE_REVISION. */
export function readTypesResponse(reader: ByteReader): TypesResponse {
  return readResponse(reader, typesBody);
}

/** The kept deployments of every prefix that overlaps a range. */
export const deploymentsQueryBody = fields({ kind: constant("deployments"), ...rangeFields });
export type DeploymentsQuery = ValueOf<typeof deploymentsQueryBody>;

/** A revision with the operation `deployment`. */
export type StoredDeployment = ValueOf<typeof storedDeployment>;
export const storedDeployment = fields({
  /** Counts the deployments of a prefix, from 1. For a rollback, the deployment that it has restored, or 0 for none. */
  number: u53,
  flags,
  isRollback: flagged(1, constant<boolean>(true), false),
  /** Absent for a rollback, and for a deployment without a check. */
  check: flagged(2, checkState, undefined),
  /** As in the operation. */
  undoneTo: u53,
  revision: u53,
  second: optionalU53,
  author: shortText,
  /** Empty for none. */
  message: shortText,
});

/** The revisions at which a deployed prefix owns its keys, oldest first. `to` is exclusive, and null while the prefix is an owner. */
export type Ownership = ValueOf<typeof ownership>;
export const ownership = list(u16, fields({ from: u53, to: optionalU53 }));

const deploymentsBody = fields({
  /** In the order of the prefixes. The deployments of each are newest first, so the first has the number that is in effect. */
  prefixes: list(
    u32,
    fields({
      prefix: shortBytes,
      ownership,
      deployments: list(u32, storedDeployment),
    }),
  ),
});
export type DeploymentsResponse = ValueOf<typeof deploymentsBody> & { readonly revision: number };

export function writeDeploymentsResponse(writer: ByteWriter, response: DeploymentsResponse): void {
  writeResponse(writer, response.revision, deploymentsBody, response);
}

/** Prefixes are views. Throws {@link CorruptError}. */
export function readDeploymentsResponse(reader: ByteReader): DeploymentsResponse {
  return readResponse(reader, deploymentsBody);
}

/**
 * Writes the guard of a rotation, and decides what a limited certificate may change about that rotation.
 * `access/rotation_guard.ts` decides which credentials are limited.
 */
import type { Json } from "../../api/types.ts";
import { assert } from "../../lib/assert.ts";
import { ProaError } from "../../lib/errors.ts";
import { featureLevels, type RecordChange } from "../../wire/mod.ts";
import { ownCaller } from "../access/access.ts";
import { endAccessTokens } from "../access/users.ts";
import { type Call, deny } from "../call.ts";
import { changeRecords } from "../cluster/records.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import {
  type Guard,
  guardIn,
  guardRecord,
  type Records,
  type Rotation,
  rotationChange,
  rotationIn,
} from "./join_records.ts";

/** Stores the first entry of a rotation. Returns false if a condition of `changes` has failed. */
export async function storeStart(
  call: Call,
  changes: readonly RecordChange[],
  request: Json<"caRotation">,
): Promise<boolean> {
  // Compatibility (0.7.0): its nodes enforce no guard, and would sign tokens for a forger with the new secret.
  if (!hasGuards(call.context)) return changeRecords(call, changes);
  const guard = { keyId: call.caller.credentials.certificate?.keyId, overlapMs: request.overlap_ms };
  try {
    return await endAccessTokens(call, [...changes, guardChange(guard)]);
  } catch (error) {
    if (error instanceof ProaError && error.reason === "certificate_limited") return false; // by a concurrent start
    throw error;
  }
}

/** Stores the terms that `request` asks for. Returns false if the rotation has changed since `records`. */
export async function storeTerms(
  call: Call,
  records: Records,
  requested: Rotation,
  request: Json<"caRotation">,
): Promise<boolean> {
  const { credentials } = call.caller;
  const limit = call.context.access.guard.check(credentials);
  if (limit === null) return changeRecords(call, [rotationChange(records, requested)]);

  const [current, guard] = [rotationIn(records), guardIn(records)];
  assert(current !== null && guard !== null, "a certificate is limited without a guarded rotation");
  const addsForce = requested.isForced && !current.isForced;
  // A rotation that awaits clients may end at any moment.
  const isLater = current.endsAt === null ? request.overlap_ms !== 0 : (requested.endsAt ?? Infinity) > current.endsAt;
  if (isLater && !addsForce && request.overlap_ms === guard.overlapMs) return true; // repeats the first request
  const isStarter = guard.keyId !== undefined && guard.keyId === credentials.certificate?.keyId;
  if (!isStarter || addsForce || isLater) throw deny(call, limit);
  const shortened = { ...requested, isForced: current.isForced };
  return changeRecords({ ...call, caller: ownCaller }, [rotationChange(records, shortened)]);
}

/** Stores the last entry of a rotation, unless a condition of `changes` fails. */
export async function storeEnd(call: Call, records: Records, changes: readonly RecordChange[]): Promise<void> {
  if (guardIn(records) !== null) await changeRecords(call, [...changes, { name: guardRecord, value: null }], []);
  // One entry, so that no node signs a delegation token for the old CA with the new secret.
  else await endAccessTokens(call, changes);
}

/** Guards the rotation in progress, if it began below the level `renewal` and the cluster has reached that level. */
export async function guardRotation(call: Call): Promise<void> {
  const { records } = call.context.node;
  const rotation = rotationIn(records);
  if (rotation === null || guardIn(records) !== null || !hasGuards(call.context)) return;
  await endAccessTokens({ ...call, caller: ownCaller }, [rotationChange(records, rotation), guardChange({})]);
}

function hasGuards({ node }: ServiceContext): boolean {
  return node.view(groupZero).level >= featureLevels.renewal;
}

function guardChange(guard: Guard): RecordChange {
  return { name: guardRecord, value: JSON.stringify(guard), ifRevision: 0 };
}

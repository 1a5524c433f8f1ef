/**
 * Replaces the CA of a running cluster in two log entries. The first stores the new CA next to the old one. Each node then
 * adopts the new CA (`ca_adoption.ts`). The second ends the old CA, and each node then closes the connections
 * that it had authenticated. The second entry waits for a deadline, or for the listed clients (`ca_holders.ts`).
 * Meanwhile `rotation_guard.ts` limits the credentials of old disks. All state is in cluster records, so any leader completes a rotation.
 */

import { operation } from "../operation.ts";
import { catchUp, afterChange, awaitApplied, type Call, deny } from "../call.ts";
import type { Json } from "../../api/types.ts";
import { changeRecords } from "../cluster/records.ts";
import { allRecords, featureLevels, type RecordChange } from "../../wire/mod.ts";
import {
  type Guard,
  guardIn,
  guardRecord,
  type Rotation,
  rotationRecord,
  rotationIn,
  requireAuthority,
  adoptedRecordPrefix,
  type Authority,
  authorityIn,
  tokenRecordPrefix,
  caRecord,
  replacedKeyIds,
  type Records,
} from "./join_records.ts";
import { isInheritedCa } from "./inherited_ca.ts";
import { groupZero } from "../group.ts";
import { ownCaller } from "../access/access.ts";
import { endAccessTokens } from "../access/users.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { assert } from "../../lib/assert.ts";
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import type { ServiceContext } from "../context.ts";
import { isEndDue, isOldCaSuperseded, mayLeaveOut, membersToAdopt, holdAdoption } from "./ca_adoption.ts";
import { newestSerialOf } from "../access/certificate_json.ts";
import { isRenewable } from "../access/certificate_records.ts";
import { hasRenewingClients, type Holder, holdersOf } from "./ca_holders.ts";
import { rotationNeedsUpgradeError } from "../../api/rotation_level.ts";
import { isoText } from "../../lib/moment.ts";
import { hasCertificate } from "./adoption_records.ts";

const action = "rotate the CA";
/** Keeps the record small. A node that has missed more rotations needs a copy of the CA. */
const endedCasMax = 100;
/** After the last renewal, the programs that share that context have this long to leave their old connections. */
const releaseDelayMs = 5000;

export const readCa = operation({
  action: "show the CA",
  need: "limitedRoot",
  async run(call) {
    await catchUp(call);
    return caStatus(call.context);
  },
});

/** Starts a rotation, or changes the end of the current one. Does nothing if the CA to replace has ended already. */
export const rotateCa = operation<Json<"caRotation">, Json<"caStatus">>({
  action,
  need: "limitedRoot",
  audit: ({ replace, overlap_ms = null, force = false }) => ({ event: "ca_rotation", replace, overlap_ms, force }),
  async run(call, request) {
    const { node, platform } = call.context;
    const { fingerprintOf } = platform.cryptography;
    for (;;) {
      await catchUp(call);
      const { records } = node;
      const current = authorityToRotate(node);
      if (request.replace !== fingerprintOf((current.previous ?? current).cert)) return caStatus(call.context);
      const rotation = requestedRotation(call.context, request);
      // Not during a rotation, when a holder of the old key could prolong its access to the peer port with it.
      using _hold = current.previous === undefined ? holdAdoption(node) : null;
      const isStored =
        current.previous === undefined
          ? await startRotation(call, records, rotation, request)
          : await changeRotation(call, records, rotation, request);
      if (!isStored) continue;
      await afterChange(awaitApplied(call));
      return caStatus(call.context);
    }
  },
});

/** Returns false if the rotation or the CA has changed since `records`. */
async function startRotation(
  call: Call,
  records: Records,
  rotation: Rotation,
  request: Json<"caRotation">,
): Promise<boolean> {
  const next = await successorOf(requireAuthority(records), call.context);
  const changes = [rotationChange(records, rotation), ...replacementOf(records, next)];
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

/** Returns false if the rotation has changed since `records`. */
async function changeRotation(
  call: Call,
  records: Records,
  requested: Rotation,
  request: Json<"caRotation">,
): Promise<boolean> {
  const { credentials } = call.caller;
  if (JSON.stringify(requested) === records.get(rotationRecord)?.value) return true;
  const limit = call.context.access.guard.check(credentials);
  if (limit === null) return changeRecords(call, [rotationChange(records, requested)]);

  const [current, guard] = [rotationIn(records), guardIn(records)];
  assert(current !== null && guard !== null, "a certificate is limited without a guarded rotation");
  const addsForce = requested.isForced && !current.isForced;
  const isLater = (requested.endsAt ?? Infinity) > (current.endsAt ?? Infinity);
  if (isLater && !addsForce && request.overlap_ms === guard.overlapMs) return true; // repeats the first request
  const isStarter = guard.keyId !== undefined && guard.keyId === credentials.certificate?.keyId;
  if (!isStarter || addsForce || isLater) throw deny(call, limit);
  // The present terms stay, because the rotation could end later without them.
  const shortened = { ...current, ...requested, isForced: current.isForced };
  return changeRecords({ ...call, caller: ownCaller }, [rotationChange(records, shortened)]);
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

/** Stores or deletes the rotation, unless it has changed since `records`. */
function rotationChange(records: Records, rotation: Rotation | null): RecordChange {
  const value = rotation === null ? null : JSON.stringify(rotation);
  return { name: rotationRecord, value, ifRevision: records.get(rotationRecord)?.revision ?? 0 };
}

/** A request with an overlap replaces the terms of a rotation in progress. A request without one only adds to them. */
function requestedRotation(context: ServiceContext, request: Json<"caRotation">): Rotation {
  const { node, platform } = context;
  const { replace, overlap_ms: overlapMs, force = false } = request;
  if (overlapMs !== undefined) return { endsAt: platform.wallTime() + overlapMs, isForced: force };
  const current = rotationIn(node.records) ?? { endsAt: null, isForced: false };
  const isForced = force || current.isForced;
  if (node.view(groupZero).level >= featureLevels.renewal) return { ...current, isForced, awaitsClients: true };
  // Compatibility (0.7.0): its leader knows only a deadline.
  const users = holdersOfOldCa(context).map(({ certificate }) => certificate.name ?? "");
  if (users.length > 0) throw rotationNeedsUpgradeError(replace, users, force);
  return { endsAt: Math.min(current.endsAt ?? Infinity, platform.wallTime()), isForced };
}

/** Ends the old CA if the rotation is ready for that. Runs on the leader. */
export async function finishRotation(call: Call): Promise<void> {
  const { context } = call;
  const { node } = context;
  if (rotationIn(node.records) === null || !node.isEstablishedLeader(groupZero)) return;
  await guardRotation(call);
  await updateRelease(call);
  if (!isEndDue(context)) return;
  if (!isOldCaSuperseded(context)) return;
  const waiting = membersToAdopt(node);
  if (!mayLeaveOut(context, waiting)) return;
  const { records } = node;
  const endedAt = context.platform.wallTime();
  const isPastDeadline = endedAt >= (rotationIn(records)?.endsAt ?? Infinity);
  if (!isPastDeadline && holdersOfOldCa(context).length > 0) return;
  const exposedBy = waiting.filter((id) => hasCertificate(records, id));
  const authority = requireAuthority(records);
  const { cert, key, unknownTo = [] } = authority;
  const ended = replacedKeyIds(authority, context.platform.cryptography).slice(0, endedCasMax);
  const endedFingerprint = context.platform.cryptography.fingerprintOf(oldCaIn(records));
  const changes = [
    // An entry in flight may add a holder.
    ...(isPastDeadline ? [] : [{ name: allRecords, value: null, ifRevision: records.revision }]),
    rotationChange(records, null),
    ...replacementOf(records, { cert, key, unknownTo, ended, endedAt, endedFingerprint, missedBy: waiting, exposedBy }),
  ];
  if (guardIn(records) !== null) await changeRecords(call, [...changes, { name: guardRecord, value: null }], []);
  // One entry, so that no node signs a delegation token for the old CA with the new secret.
  else await endAccessTokens(call, changes);
}

/** Records when the last holder has released the old CA, so that a new leader continues the same delay. */
async function updateRelease(call: Call): Promise<void> {
  const { context } = call;
  const { records } = context.node;
  const stored = rotationIn(records);
  if (stored?.awaitsClients !== true) return;
  const { releasedAt, ...held } = stored;
  const isReleased = holdersOfOldCa(context).length === 0;
  if (isReleased === (releasedAt !== undefined)) return;
  const delayMs = hasRenewingClients(records) ? releaseDelayMs : 0;
  const rotation: Rotation = isReleased ? { ...held, releasedAt: context.platform.wallTime() + delayMs } : held;
  await changeRecords(call, [rotationChange(records, rotation)]);
}

/** The CA that the rotation in progress ends, or else the next rotation. */
function oldCaIn(records: Records): string {
  const authority = requireAuthority(records);
  return (authority.previous ?? authority).cert;
}

function holdersOfOldCa(context: ServiceContext): readonly Holder[] {
  return holdersOf(context, context.platform.cryptography.keyIdOf(oldCaIn(context.node.records)));
}

function caStatus(context: ServiceContext): Json<"caStatus"> {
  const { node } = context;
  const { fingerprintOf } = context.platform.cryptography;
  const unconfirmed = membersToAdopt(node);
  const authority = authorityToRotate(node);
  const { cert, previous, unknownTo = [], missedBy = [], exposedBy = [], endedAt, endedFingerprint = null } = authority;
  // The other members cannot confirm before these have their certificates.
  const lacking = unconfirmed.filter((id) => !hasCertificate(node.records, id));
  const waiting = lacking.length > 0 ? lacking : unconfirmed;
  const removed = node.status(groupZero).members.retired.filter((id) => !unknownTo.includes(id));
  const rotation = rotationIn(node.records);
  const holders = rotation === null ? [] : holdersOfOldCa(context);
  return {
    ca: cert + (previous?.cert ?? ""),
    fingerprint: fingerprintOf(cert),
    previous:
      previous === undefined || rotation === null
        ? null
        : { fingerprint: fingerprintOf(previous.cert), ...endJson(rotation, holders, context.platform.wallTime()) },
    held_by: holders.map(holderJson),
    ended: endedAt === undefined ? null : { fingerprint: endedFingerprint, at: isoText(endedAt) },
    waiting_for: waiting.filter((id) => !missedBy.includes(id)),
    missed_by: waiting.filter((id) => missedBy.includes(id)),
    exposed_to: [...removed, ...waiting.filter((id) => exposedBy.includes(id))],
    inherited: isInheritedCa(node.records, cert),
  };
}

function endJson(
  { endsAt, awaitsClients, releasedAt }: Rotation,
  holders: readonly Holder[],
  now: number,
): Omit<NonNullable<Json<"caStatus">["previous"]>, "fingerprint"> {
  const lastExpiry = holders.reduce((last, { expiresAt }) => Math.max(last, expiresAt), releasedAt ?? now);
  return {
    ends_at: isoText(endsAt ?? lastExpiry),
    has_deadline: endsAt !== null,
    awaits_clients: awaitsClients === true,
  };
}

function holderJson({ certificate, machine, expiresAt }: Holder): NonNullable<Json<"caStatus">["held_by"]>[number] {
  return {
    serial: newestSerialOf(certificate),
    name: certificate.name ?? "",
    machine,
    renewable: isRenewable(certificate),
    shared: (certificate.machines ?? []).length > 1,
    expires_at: isoText(expiresAt),
  };
}

function authorityToRotate({ records }: NodeService): Authority {
  const authority = authorityIn(records);
  if (authority !== null) return authority;
  const hint = "for your own certificates, use proa cert ca --renew";
  throw invalidRequest(action, "this cluster was not created with proa node start --init", hint);
}

async function successorOf(current: Authority, { node, platform }: ServiceContext): Promise<Authority> {
  const { cluster, members } = node.status(groupZero);
  const unknownTo = members.retired;
  const { cryptography } = platform;
  // The name differs from that of the old CA, because verifiers take a certificate with its issuer's name for a root.
  const next = await cryptography.newAuthority(
    `${Array.from(cluster).slice(0, 50).join("")}-${Buffer.from(platform.randomBytes(4)).toString("hex")}`,
  );
  return {
    ...next,
    unknownTo,
    ended: current.ended ?? [],
    ...(current.endedAt !== undefined && { endedAt: current.endedAt }),
    ...(current.endedFingerprint !== undefined && { endedFingerprint: current.endedFingerprint }),
    previous: { cert: current.cert, crossCert: await cryptography.signAuthority(current, next.cert) },
  };
}

/** Stores `next`. Join tokens end with both entries, because a forger could create one before the guard takes effect. */
function replacementOf(records: Records, next: Authority): readonly RecordChange[] {
  const obsolete = [...records.list(tokenRecordPrefix), ...records.list(adoptedRecordPrefix)];
  return [
    { name: caRecord, value: JSON.stringify(next), ifRevision: records.get(caRecord)?.revision ?? 0 },
    ...obsolete.map(({ name }) => ({ name, value: null })),
  ];
}

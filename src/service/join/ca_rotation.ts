/**
 * Replaces the CA of a running cluster in two log entries. The first stores the new CA next to the old one. Each node then
 * adopts the new CA (`ca_adoption.ts`). The second ends the old CA, and each node then closes the connections
 * that it had authenticated. The second entry waits for a deadline, or for the listed clients (`ca_holders.ts`).
 * Meanwhile `guarded_rotation.ts` limits the credentials of old disks. All state is in cluster records, so any leader completes a rotation.
 */

import { operation } from "../operation.ts";
import { catchUp, afterChange, awaitApplied, type Call } from "../call.ts";
import type { Json } from "../../api/types.ts";
import { changeRecords } from "../cluster/records.ts";
import { allRecords, featureLevels } from "../../wire/mod.ts";
import {
  rotationChange,
  type Rotation,
  rotationRecord,
  rotationIn,
  hasDeadlinePassed,
  requireAuthority,
  type Authority,
  authorityIn,
  replacedKeyIds,
  replacementOf,
  type Records,
} from "./join_records.ts";
import { isInheritedCa } from "./inherited_ca.ts";
import { groupZero } from "../group.ts";
import { guardRotation, storeEnd, storeStart, storeTerms } from "./guarded_rotation.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { invalidRequest } from "../../lib/errors.ts";
import type { ServiceContext } from "../context.ts";
import { isEndDue, isOldCaSuperseded, mayLeaveOut, membersToAdopt, holdAdoption } from "./ca_adoption.ts";
import { lifetimeJson, newestSerialOf } from "../access/certificate_json.ts";
import { isRenewable } from "../access/certificate_records.ts";
import { hasRenewingClients, type Holder, holdersOf, passwordUsersOf } from "./ca_holders.ts";
import { rotationNeedsOverlapError, rotationNeedsUpgradeError } from "../../api/rotation_level.ts";
import { isoText } from "../../lib/time/moment.ts";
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
    const { context, caller } = call;
    return { ...caStatus(context), limits_caller: context.access.guard.wouldLimit(caller.credentials) };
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
      if (JSON.stringify(rotation) === records.get(rotationRecord)?.value) return caStatus(call.context);
      // Not during a rotation, when a holder of the old key could prolong its access to the peer port with it.
      using _hold = current.previous === undefined ? holdAdoption(node) : null;
      const isStored =
        current.previous === undefined
          ? await startRotation(call, records, rotation, request)
          : await storeTerms(call, records, rotation, request);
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
  return storeStart(call, [rotationChange(records, rotation), ...replacementOf(records, next)], request);
}

/**
 * A request with an overlap replaces the terms of a rotation in progress. Without one, it adds `force`, or else ends an overlap
 * that no client can need.
 */
function requestedRotation(context: ServiceContext, request: Json<"caRotation">): Rotation {
  const { node, platform } = context;
  const { replace, overlap_ms: overlapMs, force = false } = request;
  if (overlapMs !== undefined) return { endsAt: platform.wallTime() + overlapMs, isForced: force };
  const current = rotationIn(node.records);
  const passwordUsers = passwordUsersOf(context);
  if (current !== null) {
    if (force) return { ...current, isForced: true };
    if (current.endsAt === null || passwordUsers.length > 0 || holdersOfOldCa(context).length > 0) return current;
    return { ...current, endsAt: Math.min(current.endsAt, releaseTimeOf(context)) };
  }
  if (passwordUsers.length > 0) throw rotationNeedsOverlapError(replace, passwordUsers, force);
  if (node.view(groupZero).level >= featureLevels.renewal) return { endsAt: null, isForced: force };
  // Compatibility (0.7.0): its leader knows only a deadline.
  const users = holdersOfOldCa(context).map(({ certificate }) => certificate.name ?? "");
  if (users.length > 0) throw rotationNeedsUpgradeError(replace, users, force);
  return { endsAt: platform.wallTime(), isForced: force };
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
  const isPastDeadline = hasDeadlinePassed(records, endedAt);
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
  await storeEnd(call, records, changes);
}

/** Records when the last holder has released the old CA, so that a new leader continues the same delay. */
async function updateRelease(call: Call): Promise<void> {
  const { context } = call;
  const { records } = context.node;
  const stored = rotationIn(records);
  if (stored?.endsAt !== null) return;
  const { releasedAt, ...held } = stored;
  const isReleased = holdersOfOldCa(context).length === 0;
  if (isReleased === (releasedAt !== undefined)) return;
  const rotation: Rotation = isReleased ? { ...held, releasedAt: releaseTimeOf(context) } : held;
  await changeRecords(call, [rotationChange(records, rotation)]);
}

/** When an old CA that has no holder now may end. */
function releaseTimeOf({ node, platform }: ServiceContext): number {
  return platform.wallTime() + (hasRenewingClients(node.records) ? releaseDelayMs : 0);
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
  { endsAt, releasedAt }: Rotation,
  holders: readonly Holder[],
  now: number,
): Omit<NonNullable<Json<"caStatus">["previous"]>, "fingerprint"> {
  const lastExpiry = holders.reduce((last, { expiresAt }) => Math.max(last, expiresAt), releasedAt ?? now);
  return {
    ends_at: isoText(endsAt ?? lastExpiry),
    awaits_clients: endsAt === null,
  };
}

function holderJson({ certificate, machine, expiresAt }: Holder): NonNullable<Json<"caStatus">["held_by"]>[number] {
  return {
    serial: newestSerialOf(certificate),
    name: certificate.name ?? "",
    machine,
    renewable: isRenewable(certificate),
    ...lifetimeJson(certificate),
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

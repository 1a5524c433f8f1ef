/**
 * Replaces the CA of a running cluster in two log entries. The first stores the new CA next to the old one. Each node then
 * adopts the new CA (`ca_adoption.ts`). The second ends the old CA, and each node then closes the connections
 * that it had authenticated. All state is in cluster records, so any leader completes a rotation.
 */

import { operation } from "../operation.ts";
import { catchUp, afterChange, awaitApplied, type Call } from "../call.ts";
import type { Json } from "../../api/types.ts";
import { newestRecords, changeRecords } from "../cluster/records.ts";
import type { RecordChange } from "../../wire/mod.ts";
import {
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
import { endAccessTokens } from "../access/users.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { invalidRequest } from "../../lib/errors.ts";
import type { ServiceContext } from "../context.ts";
import { hasCertificate, isEndDue, isOldCaSuperseded, mayLeaveOut, membersToAdopt } from "./ca_adoption.ts";

const action = "rotate the CA";
/** Keeps the record small. A node that has missed more rotations needs a copy of the CA. */
const endedCasMax = 100;

export const readCa = operation({
  action: "show the CA",
  need: "root",
  async run(call) {
    await catchUp(call);
    return caStatus(call.context);
  },
});

/** Starts a rotation, or changes the end of the current one. Does nothing if the CA to replace has ended already. */
export const rotateCa = operation<Json<"caRotation">, Json<"caStatus">>({
  action,
  need: "root",
  audit: ({ replace, overlap_ms = 0, force = false }) => ({ event: "ca_rotation", replace, overlap_ms, force }),
  async run(call, { replace, overlap_ms: overlapMs = 0, force: isForced = false }) {
    const { node, platform } = call.context;
    const { fingerprintOf } = platform.cryptography;
    for (;;) {
      const records = await newestRecords(call);
      const current = authorityToRotate(node);
      if (replace !== fingerprintOf((current.previous ?? current).cert)) return caStatus(call.context);
      const rotation: Rotation = { endsAt: platform.wallTime() + overlapMs, isForced };
      const ifRevision = records.get(rotationRecord)?.revision ?? 0;
      const changes: RecordChange[] = [{ name: rotationRecord, value: JSON.stringify(rotation), ifRevision }];
      if (current.previous === undefined) {
        const next = await successorOf(current, call.context);
        for (const change of replacementOf(records, next)) changes.push(change);
      }
      if (!(await changeRecords(call, changes))) continue;
      await afterChange(awaitApplied(call));
      return caStatus(call.context);
    }
  },
});

/** Ends the old CA if the rotation is ready for that. Runs on the leader. */
export async function finishRotation(call: Call): Promise<void> {
  const { context } = call;
  const { node } = context;
  if (!isEndDue(context) || !node.isEstablishedLeader(groupZero)) return;
  if (!isOldCaSuperseded(context)) return;
  const waiting = membersToAdopt(node);
  if (!mayLeaveOut(context, waiting)) return;
  const { records } = node;
  const exposedBy = waiting.filter((id) => hasCertificate(records, id));
  const authority = requireAuthority(records);
  const { cert, key, unknownTo = [] } = authority;
  const ended = replacedKeyIds(authority, context.platform.cryptography).slice(0, endedCasMax);
  const endedAt = context.platform.wallTime();
  // One entry, so that no node signs a delegation token for the old CA with the new secret.
  await endAccessTokens(call, [
    { name: rotationRecord, value: null, ifRevision: records.get(rotationRecord)?.revision ?? 0 },
    ...replacementOf(records, { cert, key, unknownTo, ended, endedAt, missedBy: waiting, exposedBy }),
  ]);
}

function caStatus(context: ServiceContext): Json<"caStatus"> {
  const { node } = context;
  const { fingerprintOf } = context.platform.cryptography;
  const unconfirmed = membersToAdopt(node);
  const { cert, previous, unknownTo = [], missedBy = [], exposedBy = [] } = authorityToRotate(node);
  // The other members cannot confirm before these have their certificates.
  const lacking = unconfirmed.filter((id) => !hasCertificate(node.records, id));
  const waiting = lacking.length > 0 ? lacking : unconfirmed;
  const removed = node.status(groupZero).members.retired.filter((id) => !unknownTo.includes(id));
  const rotation = rotationIn(node.records);
  return {
    ca: cert + (previous?.cert ?? ""),
    fingerprint: fingerprintOf(cert),
    previous:
      previous === undefined || rotation === null
        ? null
        : { fingerprint: fingerprintOf(previous.cert), ends_at: new Date(rotation.endsAt).toISOString() },
    waiting_for: waiting.filter((id) => !missedBy.includes(id)),
    missed_by: waiting.filter((id) => missedBy.includes(id)),
    exposed_to: [...removed, ...waiting.filter((id) => exposedBy.includes(id))],
    inherited: isInheritedCa(node.records, cert),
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
    previous: { cert: current.cert, crossCert: await cryptography.signAuthority(current, next.cert) },
  };
}

/** Stores `next`. Join tokens end with both entries, because the holder of the old CA could create one in between. */
function replacementOf(records: Records, next: Authority): readonly RecordChange[] {
  const obsolete = [...records.list(tokenRecordPrefix), ...records.list(adoptedRecordPrefix)];
  return [
    { name: caRecord, value: JSON.stringify(next), ifRevision: records.get(caRecord)?.revision ?? 0 },
    ...obsolete.map(({ name }) => ({ name, value: null })),
  ];
}

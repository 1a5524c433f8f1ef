/**
 * Replaces the CA of a running cluster in two log entries. The first stores the new CA next to the old one. Each node then
 * gets new keys and certificates, and records that. The second ends the old CA, and each node then closes the connections
 * that it had authenticated. All state is in cluster records, so any leader completes a rotation.
 */

import { operation } from "../operation.ts";
import { catchUp, afterChange, awaitApplied, type Call } from "../call.ts";
import type { Json } from "../../api/types.ts";
import { newestRecords, changeRecords } from "../cluster/records.ts";
import { fingerprintOf } from "../../auth/join_token.ts";
import { agreeOnLevel } from "../cluster/level.ts";
import { featureLevels, type RecordChange } from "../../wire/mod.ts";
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
import { groupZero } from "../group.ts";
import { endAccessTokens } from "../access/users.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { invalidRequest } from "../../lib/errors.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { ServiceContext } from "../context.ts";
import { memberIds } from "../../api/cluster_view.ts";

const action = "rotate the CA";
/** Keeps the record small. A node that has missed more rotations needs a copy of the CA. */
const endedCasMax = 100;

export const readCa = operation({
  action: "show the CA",
  need: "root",
  async run(call) {
    await catchUp(call);
    return caStatus(call.context.node);
  },
});

/** Starts a rotation, or changes the end of the current one. Does nothing if the CA to replace has ended already. */
export const rotateCa = operation<Json<"caRotation">, Json<"caStatus">>({
  action,
  need: "root",
  audit: ({ replace, overlap_ms = 0, force = false }) => ({ event: "ca_rotation", replace, overlap_ms, force }),
  async run(call, { replace, overlap_ms: overlapMs = 0, force: isForced = false }) {
    const { node, platform } = call.context;
    for (;;) {
      const records = await newestRecords(call);
      const current = authorityToRotate(node);
      if (replace !== fingerprintOf((current.previous ?? current).cert)) return caStatus(node);
      await agreeOnLevel(call, featureLevels.rotation);
      const rotation: Rotation = { endsAt: platform.wallTime() + overlapMs, isForced };
      const ifRevision = records.get(rotationRecord)?.revision ?? 0;
      const changes: RecordChange[] = [{ name: rotationRecord, value: JSON.stringify(rotation), ifRevision }];
      if (current.previous === undefined) {
        const next = await successorOf(current, call.context);
        for (const change of replacementOf(records, next)) changes.push(change);
      }
      if (!(await changeRecords(call, changes))) continue;
      await afterChange(awaitApplied(call));
      return caStatus(node);
    }
  },
});

/** Ends the old CA if the rotation is ready for that. Runs on the leader. */
export async function finishRotation(call: Call): Promise<void> {
  const { node, platform } = call.context;
  const { records } = node;
  const rotation = rotationIn(records);
  if (rotation === null || !node.isEstablishedLeader(groupZero) || platform.wallTime() < rotation.endsAt) return;
  const waiting = membersToAdopt(node);
  if (waiting.length > 0 && !(rotation.isForced && keepsQuorums(node, waiting))) return;
  const authority = requireAuthority(records);
  const { cert, key, unknownTo = [] } = authority;
  const ended = replacedKeyIds(authority).slice(0, endedCasMax);
  // One entry, so that no node signs a delegation token for the old CA with the new secret.
  await endAccessTokens(call, [
    { name: rotationRecord, value: null, ifRevision: records.get(rotationRecord)?.revision ?? 0 },
    ...replacementOf(records, { cert, key, unknownTo, ended, missedBy: waiting }),
  ]);
}

/** Records that this node follows the CA as it is in `records`. */
export async function recordAdoption(call: Call, records: Records): Promise<void> {
  const { id } = call.context.node;
  if (!hasAdopted(records, id))
    await changeRecords(call, [{ name: `${adoptedRecordPrefix}${id}`, value: revisionOfCa(records) }]);
}

function caStatus(node: NodeService): Json<"caStatus"> {
  const { cert, previous, unknownTo = [], missedBy = [] } = authorityToRotate(node);
  const waiting = membersToAdopt(node);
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
    exposed_to: node.status(groupZero).members.retired.filter((id) => !unknownTo.includes(id)),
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
  const { newAuthority, signAuthority } = await import("../../net/tls/issue.ts");
  // The name differs from that of the old CA, because verifiers take a certificate with its issuer's name for a root.
  const next = await newAuthority(
    `${Array.from(cluster).slice(0, 50).join("")}-${Buffer.from(platform.randomBytes(4)).toString("hex")}`,
  );
  return {
    ...next,
    unknownTo,
    ended: current.ended ?? [],
    previous: { cert: current.cert, crossCert: await signAuthority(current, next.cert) },
  };
}

/** Stores `next`. Join tokens end with both entries, because the holder of the old CA could create one in between. */
function replacementOf(records: Records, next: Authority): readonly RecordChange[] {
  const obsolete = [...records.list(tokenRecordPrefix), ...records.list(adoptedRecordPrefix)];
  return [
    { name: caRecord, value: JSON.stringify(next), ifRevision: Number(revisionOfCa(records)) },
    ...obsolete.map(({ name }) => ({ name, value: null })),
  ];
}

function membersToAdopt(node: NodeService): readonly NodeId[] {
  return memberIds(node.status(groupZero).members).filter((id) => !hasAdopted(node.records, id));
}

/** Whether member `id` has recorded that it has a certificate of the CA in `records`. */
export function hasAdopted(records: Records, id: NodeId): boolean {
  return (
    authorityIn(records)?.unknownTo === undefined ||
    records.get(`${adoptedRecordPrefix}${id}`)?.value === revisionOfCa(records)
  );
}

function revisionOfCa(records: Records): string {
  return String(records.get(caRecord)?.revision ?? 0);
}

/** Whether every space keeps a majority when the nodes `excluded` can no longer connect. */
function keepsQuorums(node: NodeService, excluded: readonly NodeId[]): boolean {
  const { voters, outgoing } = node.status(groupZero).members;
  return [voters, outgoing, ...node.spaces.list.map((space) => space.voters ?? [])].every(
    (group) => group.length === 0 || 2 * group.filter((id) => !excluded.includes(id)).length > group.length,
  );
}

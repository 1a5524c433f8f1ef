/** The records in which each member says how far it has followed a rotation of the CA. */
import type { NodeId } from "../../raft/mod.ts";
import { adoptedRecordPrefix, authorityIn, caRecord, type Records } from "./join_records.ts";

/** Whether member `id` has recorded that it has a certificate of the CA in `records`. */
export function hasCertificate(records: Records, id: NodeId): boolean {
  return isRecorded(records, certificateRecord(id)) || hasAdopted(records, id);
}

export function hasAdopted(records: Records, id: NodeId): boolean {
  return authorityIn(records)?.unknownTo === undefined || isRecorded(records, adoptionRecord(id));
}

export function isRecorded(records: Records, name: string): boolean {
  return records.get(name)?.value === revisionOfCa(records);
}

export function revisionOfCa(records: Records): string {
  return String(records.get(caRecord)?.revision ?? 0);
}

/** The leader waits for this record of each member before it ends the old CA. */
export function adoptionRecord(id: NodeId): string {
  return `${adoptedRecordPrefix}${id}`;
}

/** Has the same prefix, so that the leader deletes both records together. */
export function certificateRecord(id: NodeId): string {
  return `${adoptedRecordPrefix}${id}/certificate`;
}

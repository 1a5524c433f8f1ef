/** Writes the records of unrevoked certificates, within the limits of the list. */
import { ProaError } from "../../lib/errors.ts";
import type { RecordChange } from "../../wire/mod.ts";
import { type Call, catchUp } from "../call.ts";
import { changeRecords } from "../cluster/records.ts";
import { type Records, rotationRecord } from "../join/join_records.ts";
import { ownCaller } from "./access.ts";
import { withoutSuccessor } from "./certificate_expiry.ts";
import {
  certificateId,
  certificatesMax,
  deleteChange,
  endTest,
  issuedBytesMax,
  issuedIn,
  type StoredCertificate,
  updateChange,
} from "./certificate_records.ts";
import { unlessUserIsRemoved } from "./listing_after_removal.ts";
import { allowForLostRenewals } from "./lost_renewals.ts";

const recordBytes = new WeakMap<StoredCertificate, number>();

/**
 * Returns false if `records`, from which the caller has decided, are outdated. Deletes the records of ended certificates.
 * Throws TOO_LARGE for `action` if the list is full.
 */
export async function storeListed(
  call: Call,
  action: string,
  records: Records,
  certificate: StoredCertificate,
): Promise<boolean> {
  const { context } = call;
  const { cryptography } = context.platform;
  if (await allowForLostRenewals(call)) return false;
  const id = certificateId(certificate);
  const listed = issuedIn(records);
  const others = listed.filter((one) => one.serial !== certificate.serial || certificateId(one) !== id);
  const hasEnded = endTest(records, cryptography, context.platform.wallTime());
  const valid = others.filter((one) => !hasEnded(one));
  const isNew = others.length === listed.length;
  // The certificates of the hosts are few, and their nodes would repeat the attempt forever.
  if (isNew && isFull(valid) && certificate.host === undefined)
    throw new ProaError("TOO_LARGE", `Cannot ${action}: the list has ${valid.length} valid certificates`, {
      hint: "revoke those that are no longer used; an unlisted certificate can still be revoked with its file",
    });
  const ended = others.filter(hasEnded);
  const reported = new Set(ended.length === 0 || isFull(others) ? [] : withoutSuccessor(context).map(certificateId));
  const obsolete = ended.filter((one) => !reported.has(certificateId(one)));
  return changeRecords(call, [
    ...obsolete.map(deleteChange),
    ...unlessRotationBegins(records),
    unlessUserIsRemoved(records, certificate.name ?? ""),
    updateChange(records, certificate),
  ]);
}

/**
 * Replaces records for a caller that need not have the role root, and then catches up. Returns false if `records`, from
 * which the caller has decided, are outdated.
 */
export async function updateListed(
  call: Call,
  records: Records,
  updated: readonly StoredCertificate[],
): Promise<boolean> {
  const changes = [...unlessRotationBegins(records), ...updated.map((one) => updateChange(records, one))];
  const isStored = await changeRecords({ ...call, caller: ownCaller }, changes);
  await catchUp(call);
  return isStored;
}

/** Rejects a change that was decided without a rotation, and would be applied during one. */
function unlessRotationBegins(records: Records): readonly RecordChange[] {
  return records.get(rotationRecord) === null ? [{ name: rotationRecord, value: null, ifRevision: 0 }] : [];
}

function isFull(certificates: readonly StoredCertificate[]): boolean {
  const bytes = certificates.reduce((sum, one) => sum + recordBytes.getOrInsertComputed(one, bytesOf), 0);
  return certificates.length >= certificatesMax || bytes >= issuedBytesMax;
}

function bytesOf(certificate: StoredCertificate): number {
  const nameBytes = 80; // of the record's name and frame
  return nameBytes + Buffer.byteLength(JSON.stringify(certificate));
}

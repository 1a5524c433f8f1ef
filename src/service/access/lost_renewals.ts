/**
 * Lets clients keep renewing after a restore or a recovery, which loses the renewals since the backup. A record that was
 * valid in the backup may stand for a certificate that lasts up to one lifetime from the start of the new cluster.
 *
 * Each node restores a backup by itself, and all must get the same state. The restore therefore only leaves a mark, and the
 * running cluster turns that mark into times.
 */
import { ProaError } from "../../lib/errors.ts";
import type { RecordChange } from "../../wire/mod.ts";
import { type Call, catchUp } from "../call.ts";
import { changeRecords } from "../cluster/records.ts";
import type { Records } from "../join/join_records.ts";
import { ownCaller } from "./access.ts";
import { isRenewable, issuedIn, lastExpiryOf, type RenewableCertificate, updateChange } from "./certificate_records.ts";

/** Holds a time that the restored state had reached, in milliseconds since 1970. */
const restoredRecord = "certificate/restored";

/** The mark for a restored state whose last write was at `writtenAt`. Null if no renewal can have been lost. */
export function restoreMark(records: Records, writtenAt: number): RecordChange | null {
  const renewable = issuedIn(records).filter(isRenewable);
  if (renewable.length === 0 || records.get(restoredRecord) !== null) return null;
  const signedAt = renewable.map(({ expiresAt = 0, lifetimeMs }) => expiresAt - lifetimeMs);
  return { name: restoredRecord, value: String(Math.max(writtenAt, ...signedAt)) };
}

/** Replaces the mark, and returns whether this node had one. Call it before taking a record for expired. */
export async function allowForLostRenewals(call: Call): Promise<boolean> {
  const { node, platform } = call.context;
  const isMarked = node.records.get(restoredRecord) !== null;
  const own = { ...call, caller: ownCaller };
  for (let mark; (mark = node.records.get(restoredRecord)) !== null; await catchUp(call)) {
    const { records } = node;
    const savedAt = Number(mark.value);
    const removal = { name: restoredRecord, value: null, ifRevision: mark.revision };
    const updates = issuedIn(records)
      .filter(isRenewable)
      .filter((one) => lastExpiryOf(one) >= savedAt)
      .map((one) => updateChange(records, extended(one, savedAt, platform.wallTime())));
    await changeRecords(own, [...updates, removal]).catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "TOO_LARGE") throw error;
      return changeRecords(own, [removal]); // the records that are still valid must go on renewing
    });
  }
  return isMarked;
}

function extended(record: RenewableCertificate, savedAt: number, now: number): RenewableCertificate {
  const mayLastUntil = now + record.lifetimeMs;
  const machines = record.machines?.map((machine) =>
    machine.expiresAt < savedAt ? machine : { ...machine, expiresAt: mayLastUntil, isAssumed: true as const },
  );
  return { ...record, mayLastUntil, ...(machines && { machines }) };
}

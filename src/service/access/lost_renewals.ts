/**
 * Lets clients keep renewing after a restore or a recovery, which loses the renewals since the backup. A record that was
 * valid in the backup may stand for a certificate that lasts up to one lifetime from the start of the new cluster. The
 * same holds after an accepted loss that has taken the end of a CA from the log.
 *
 * Each node restores a backup by itself, and all must get the same state. The restore therefore only leaves a mark, and the
 * running cluster turns that mark into times.
 */
import { ProaError } from "../../lib/errors.ts";
import type { RecordChange } from "../../wire/mod.ts";
import { type Call, catchUp } from "../call.ts";
import { changeRecords } from "../cluster/records.ts";
import type { Records } from "../join/join_records.ts";
import type { ServiceContext } from "../context.ts";
import { ownCaller } from "./access.ts";
import {
  isRenewable,
  issuedIn,
  lastExpiryOf,
  ownCasIn,
  type RenewableCertificate,
  updateChange,
} from "./certificate_records.ts";
import { ownCasOf } from "./own_cas.ts";

interface RestoreMark {
  /** A time that the restored state had reached. Milliseconds since 1970. */
  readonly savedAt: number;
  /** The certificates of the CAs that the state trusted, and that have ended with the loss. */
  readonly endedCas?: readonly string[];
}

/** Holds a {@link RestoreMark}. */
const restoredRecord = "certificate/restored";

/**
 * The mark for a restored state whose last write was at `writtenAt`, and whose rotation has not been ended yet. Null if no
 * renewal can have been lost.
 */
export function restoreMark(
  records: Records,
  writtenAt: number,
  endedCas = ownCasIn(records).slice(1),
): RecordChange | null {
  const renewable = issuedIn(records).filter(isRenewable);
  if (renewable.length === 0 || records.get(restoredRecord) !== null) return null;
  const signedAt = renewable.map(({ expiresAt = 0, lifetimeMs }) => expiresAt - lifetimeMs);
  const mark: RestoreMark = { savedAt: Math.max(writtenAt, ...signedAt), endedCas };
  return { name: restoredRecord, value: JSON.stringify(mark) };
}

/** Replaces the mark, and returns whether this node had one. Call it before taking a record for expired. */
export async function allowForLostRenewals(call: Call): Promise<boolean> {
  const { node } = call.context;
  const isMarked = node.records.get(restoredRecord) !== null;
  const own = { ...call, caller: ownCaller };
  for (let mark; (mark = node.records.get(restoredRecord)) !== null; await catchUp(call)) {
    const { records } = node;
    const removal = { name: restoredRecord, value: null, ifRevision: mark.revision };
    const updates = extendedRecords(call.context, JSON.parse(mark.value) as RestoreMark).map((one) =>
      updateChange(records, one),
    );
    await changeRecords(own, [...updates, removal]).catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "TOO_LARGE") throw error;
      return changeRecords(own, [removal]); // the records that are still valid must go on renewing
    });
  }
  return isMarked;
}

/** A client of the old CA may have renewed during the rest of the saved rotation. */
function extendedRecords(
  context: ServiceContext,
  { savedAt, endedCas = [] }: RestoreMark,
): readonly RenewableCertificate[] {
  const { node, platform } = context;
  // The CA of the restored state, although another rotation may have begun since.
  const restored = ownCasOf(context).at(-1)?.keyId;
  const cas = new Set([restored, ...endedCas.map(platform.cryptography.keyIdOf)]);
  const wasValid = (ca: string | undefined, expiresAt: number): boolean => expiresAt >= savedAt && cas.has(ca);
  if (restored === undefined) return [];
  return issuedIn(node.records)
    .filter(isRenewable)
    .filter((record) => wasValid(record.ca, lastExpiryOf(record)))
    .map((record) => {
      const mayLastUntil = platform.wallTime() + record.lifetimeMs;
      const machines = (record.machines ?? [])
        .filter(({ ca, expiresAt }) => wasValid(ca, expiresAt))
        .map(({ name }) => ({ name, ca: restored, expiresAt: mayLastUntil, isAssumed: true as const }));
      return { ...record, ca: restored, mayLastUntil, ...(machines.length > 0 && { machines }) };
    });
}

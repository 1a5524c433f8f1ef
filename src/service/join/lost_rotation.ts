/** Stores a rotation again that an accepted loss has taken from the log, and that the files of a node still show. */
import { ownCasIn } from "../access/certificate_records.ts";
import { restoreMark } from "../access/lost_renewals.ts";
import { endAccessTokens } from "../access/users.ts";
import type { Call } from "../call.ts";
import { type Authority, guardRecord, type Records, replacementOf, rotationChange } from "./join_records.ts";

/**
 * Replaces the CA in `records` by `authority`, unless that record has changed. The terms of an unfinished rotation are lost, so
 * it awaits its clients, and the leader guards it again. If a CA has ended, each listed client may have renewed before that end.
 */
export async function storeLostRotation(call: Call, records: Records, authority: Authority): Promise<void> {
  const rotation = authority.previous === undefined ? null : { endsAt: null, isForced: false };
  const { platform } = call.context;
  const endedCas = ownCasIn(records).filter((cert) => authority.ended?.includes(platform.cryptography.keyIdOf(cert)));
  const mark = endedCas.length === 0 ? null : restoreMark(records, platform.wallTime(), endedCas);
  await endAccessTokens(call, [
    rotationChange(records, rotation),
    ...replacementOf(records, authority),
    { name: guardRecord, value: null },
    ...(mark === null ? [] : [mark]),
  ]);
}

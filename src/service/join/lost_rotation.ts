/** Stores a rotation again that an accepted loss has taken from the log, and that the files of a node still show. */
import { endAccessTokens } from "../access/users.ts";
import type { Call } from "../call.ts";
import { type Authority, guardRecord, type Records, replacementOf, rotationChange } from "./join_records.ts";

/**
 * Replaces the CA in `records` by `authority`, unless that record has changed. The terms of an unfinished rotation are lost, so
 * it awaits its clients, and the leader guards it again.
 */
export async function storeLostRotation(call: Call, records: Records, authority: Authority): Promise<void> {
  const rotation = authority.previous === undefined ? null : { endsAt: null, isForced: false };
  await endAccessTokens(call, [
    rotationChange(records, rotation),
    ...replacementOf(records, authority),
    { name: guardRecord, value: null },
  ]);
}

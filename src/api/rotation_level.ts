/** The refusals of a rotation that cannot wait for its clients, which nodes and the command share. */
import { proa, ProaError } from "../lib/errors.ts";
import { listText } from "../lib/messages/phrases.ts";
import { namedHoldersMax, rotationCommand } from "../lib/messages/rotation_advice.ts";
import { featureLevels } from "../wire/mod.ts";
import { dayMs } from "../lib/time/duration.ts";

/** `users` have a listed certificate of the CA with the fingerprint `replace`. */
export function rotationNeedsUpgradeError(replace: string, users: readonly string[], force: boolean): ProaError {
  const reason = `below feature level ${featureLevels.renewal}, its end would lock out the clients of ${usersText(users)}`;
  return new ProaError("UPGRADE_NEEDED", `Cannot rotate the CA: ${reason}`, {
    hint: [
      "upgrade every node, then run ",
      proa`cluster upgrade`,
      "; or set a deadline, and replace the context of each client before it: ",
      rotationCommand({ replace, overlapMs: dayMs, force }),
    ],
    final: true,
  });
}

/** `users` have a password. The cluster lists no client of theirs, so it cannot tell when all have the new CA. */
export function rotationNeedsOverlapError(replace: string, users: readonly string[], force: boolean): ProaError {
  const reason = `it cannot wait for clients that use the password of ${usersText(users)}, and would lock them out`;
  return new ProaError("INVALID_REQUEST", `Cannot rotate the CA without an overlap: ${reason}`, {
    hint: [
      "set a deadline, before which each context must connect, and each other client must get the new ca.crt: ",
      rotationCommand({ replace, overlapMs: dayMs, force }),
    ],
    final: true,
  });
}

function usersText(users: readonly string[]): string {
  const names = [...new Set(users)];
  const more = names.length - namedHoldersMax;
  return listText(more > 0 ? [...names.slice(0, namedHoldersMax), `${more} more`] : names);
}

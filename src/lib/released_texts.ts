/**
 * Recovers facts from the texts of released nodes, which do not send those facts as fields. The texts of a release no
 * longer change. No other module outside src/runtime reads a message.
 */

/** Compatibility (0.2.0): errors have no reason. Compatibility (0.3.0): the last row has none. */
const reasonsOfMessages = [
  [/^Cannot change the members: nodes? [\d, ]+ has that address already$/, "address_taken"],
  [/^Cannot serve this client: node \d+ was removed from the cluster,/, "certificate_revoked"],
  [/^Cannot run the transaction: it puts a key /, "duplicate_key"],
  [/^Cannot serve this client: this node requires TLS$/, "tls_required"],
  [/^Cannot serve \/.*: there is no such route$/, "unknown_route"],
  [/^Cannot read the request: unknown query parameter "at"$/, "times_unsupported"],
  [/^Cannot check whether the token is still in use: /, "token_unconfirmed"],
] as const;

/** The reason of an error that arrived without one. */
export function releasedReason(message: string): (typeof reasonsOfMessages)[number][1] | undefined {
  return reasonsOfMessages.find(([text]) => text.test(message))?.[1];
}

/**
 * Puts the caller's whole waiting time in place of the time for which a node held one attempt.
 * Compatibility (0.3.0): released clients rewrite this phrase too, so current nodes must keep it.
 */
export function withWaitedTime(message: string, waitedMs: number | null): string {
  return message.replace(/ within \d+ ms/, waitedMs === null ? "" : ` within ${waitedMs} ms`);
}

/** Compatibility (0.3.0): alarms have no cause. */
const causesOfAlarms = [
  [/ is low on disk space: /, "disk_low"],
  [/^an operator activated this alarm/, "manual_alarm"],
  [/: keys and history take /, "data_too_large"],
  [/ for the key names of one space$/, "key_names_too_large"],
  [/: the process uses /, "process_too_large"],
] as const;

/** The cause of an alarm that arrived without one. */
export function releasedAlarmCause(message: string): (typeof causesOfAlarms)[number][1] | undefined {
  return causesOfAlarms.find(([text]) => text.test(message))?.[1];
}

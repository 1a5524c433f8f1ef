/** Finds the client certificates whose expiry ends a user's access. The doctor, the metric and the dashboard share this rule. */
import type { ServiceContext } from "../context.ts";
import { endTest, issuedIn, revocationOf, type StoredCertificate } from "./certificate_records.ts";

type DatedCertificate = StoredCertificate & { readonly name: string; readonly expiresAt: number };

const dayMs = 86_400_000;
/** An alert must not resolve at the moment at which the application fails. */
const reportedAfterExpiryMs = 7 * dayMs;
/** Certificates that expire together belong to different machines, and do not succeed each other. */
const successorLeadMsMin = dayMs;

/**
 * The listed certificates without a successor, the earliest expiry first. A successor is a certificate of the same user
 * that lasts longer. The certificates of the hosts do not count, because their nodes renew them.
 */
export function withoutSuccessor({
  node: { records },
  access: { rules },
  platform,
}: ServiceContext): readonly DatedCertificate[] {
  const now = platform.wallTime();
  const candidates = issuedIn(records)
    .filter((one): one is DatedCertificate => one.name !== undefined && one.expiresAt !== undefined)
    .filter((one) => one.host === undefined && revocationOf(records, one) === null)
    .filter(({ name }) => !rules.enabled || rules.users.has(name));
  if (candidates.length === 0) return [];
  const hasEnded = endTest(records, platform.cryptography, now - reportedAfterExpiryMs);
  const current = candidates.filter((one) => !hasEnded(one)).sort((a, b) => a.expiresAt - b.expiresAt);
  const lastExpiries = new Map(current.map(({ name, expiresAt }) => [name, expiresAt]));
  return current.filter(({ name, expiresAt }) => {
    const last = lastExpiries.get(name) ?? expiresAt;
    const isOutlived = expiresAt < now && now <= last;
    return last < expiresAt + successorLeadMsMin && !isOutlived;
  });
}

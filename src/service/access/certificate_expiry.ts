/** Finds the client certificates whose expiry ends a user's access. The doctor, the metric and the dashboard share this rule. */
import type { ServiceContext } from "../context.ts";
import { endTest, issuedIn, revocationOf, type StoredCertificate } from "./certificate_records.ts";
import { lastOfEachUser } from "../../api/certificate_successors.ts";

type DatedCertificate = StoredCertificate & { readonly name: string; readonly expiresAt: number };

const dayMs = 86_400_000;
/** An alert must not resolve at the moment at which the application fails. */
const reportedAfterExpiryMs = 7 * dayMs;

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
  return lastOfEachUser(
    candidates.filter((one) => !hasEnded(one)),
    now,
  );
}

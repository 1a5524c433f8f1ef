/** Finds the client certificates whose expiry ends a user's access. The doctor, the metric and the dashboard share this rule. */
import type { ServiceContext } from "../context.ts";
import {
  isRenewable,
  issuedIn,
  reportedAfterExpiryMs,
  revocationOf,
  type StoredCertificate,
} from "./certificate_records.ts";
import type { Cryptography } from "../join/cryptography.ts";
import { authorityIn, type Records, rotationIn } from "../join/join_records.ts";
import { isOverdue } from "../../net/tls/member_certificate.ts";
import { lastOfEachUser } from "../../api/certificate_successors.ts";

type DatedCertificate = StoredCertificate & {
  readonly name: string;
  readonly expiresAt: number;
  /** The machines that have missed their renewal. `expiresAt` is then the earliest of their expiries. */
  readonly missedBy?: readonly string[];
};

/**
 * The listed certificates without a successor, the earliest expiry first. A successor is a certificate of the same user
 * that lasts longer and that no context uses. A context replaces only the certificate that it had before.
 * `expiresAt` is no later than the end of the CA. The certificates of the hosts do not count, because their nodes renew them.
 * It is the time at which the first client loses access. Other certificates of the key may last longer: see `endTest`.
 * A certificate that a machine renews counts only once a machine has missed its renewal, and a non-renewable one only near its end.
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
  const caEnds = caEndsIn(records, platform.cryptography, now);
  const withCaEnd = <C extends { readonly expiresAt: number; readonly ca?: string }>(one: C): C =>
    one.ca === undefined ? one : { ...one, expiresAt: Math.min(one.expiresAt, caEnds.get(one.ca) ?? -Infinity) };
  const isReported = ({ expiresAt }: { readonly expiresAt: number }): boolean =>
    expiresAt >= now - reportedAfterExpiryMs;
  const dated = candidates.map(withCaEnd).filter(isReported);
  const outsideContexts = dated.filter(({ machines, renewedAt }) => machines === undefined && renewedAt === undefined);
  const last = new Set(lastOfEachUser(dated, outsideContexts, now));
  return dated
    .flatMap((one): DatedCertificate | [] => {
      if (one.machines?.length === 0) return [];
      if (one.lifetimeMs === null && !isOverdue(one.expiresAt - now, one.fixedLifetimeMs ?? Infinity)) return [];
      if (!isRenewable(one) || one.machines === undefined) return last.has(one) ? one : [];
      const missed = one.machines
        .map(withCaEnd)
        .filter((machine) => isReported(machine) && isOverdue(machine.expiresAt - now, one.lifetimeMs));
      const expiresAt = Math.min(...missed.map((machine) => machine.expiresAt));
      return missed.length === 0 ? [] : { ...one, expiresAt, missedBy: missed.map(({ name }) => name) };
    })
    .sort((a, b) => a.expiresAt - b.expiresAt);
}

/**
 * When a rotation ends each of the cluster's recent CAs, by key id. An overdue rotation can end at any moment. A rotation
 * without a deadline shortens no listed certificate.
 */
function caEndsIn(records: Records, { keyIdOf }: Cryptography, now: number): ReadonlyMap<string, number> {
  const authority = authorityIn(records);
  if (authority === null) return new Map();
  const { cert, previous, ended: [lastEnded] = [], endedAt } = authority;
  const ends = new Map([[keyIdOf(cert), Infinity]]);
  if (previous !== undefined) ends.set(keyIdOf(previous.cert), Math.max(now, rotationIn(records)?.endsAt ?? Infinity));
  if (lastEnded !== undefined && endedAt !== undefined) ends.set(lastEnded, endedAt);
  return ends;
}

/** Decides which client certificates have a successor. */

/** Times are in milliseconds since 1970. */
interface Lifetime {
  readonly name: string | null;
  readonly validFrom?: number;
  readonly expiresAt: number;
  /** Whether the certificate may belong to another cluster. */
  readonly isUnverified?: boolean;
}

/** Certificates that expire together belong to different machines, and do not succeed each other. */
const successorLeadMsMin = 86_400_000;

/** The certificates for which no candidate of the same user takes over. */
export function lastOfEachUser<C extends Lifetime>(
  certificates: readonly C[],
  candidates: readonly Lifetime[],
  now: number,
): readonly C[] {
  const byUser = Map.groupBy(
    candidates.toSorted((a, b) => b.expiresAt - a.expiresAt),
    ({ name }) => name,
  );
  return certificates.filter((one) => byUser.get(one.name)?.some((next) => succeeds(next, one, now)) !== true);
}

function succeeds(next: Lifetime, { expiresAt, isUnverified }: Lifetime, now: number): boolean {
  if ((next.validFrom ?? 0) > Math.max(expiresAt, now)) return false;
  if (next.isUnverified === true && isUnverified !== true) return false;
  return next.expiresAt >= expiresAt + successorLeadMsMin || (expiresAt < now && now <= next.expiresAt);
}

/** Decides which client certificates have a successor, for the nodes and the doctor. */

/** Certificates that expire together belong to different machines, and do not succeed each other. */
const successorLeadMsMin = 86_400_000;

/** The certificates whose user has none that lasts longer, the earliest expiry first. */
export function lastOfEachUser<C extends { readonly name: string | null; readonly expiresAt: number }>(
  certificates: readonly C[],
  now: number,
): readonly C[] {
  const current = [...certificates].sort((a, b) => a.expiresAt - b.expiresAt);
  const lastExpiries = new Map(current.map(({ name, expiresAt }) => [name, expiresAt]));
  return current.filter(({ name, expiresAt }) => {
    const last = lastExpiries.get(name) ?? expiresAt;
    const isOutlived = expiresAt < now && now <= last;
    return last < expiresAt + successorLeadMsMin && !isOutlived;
  });
}

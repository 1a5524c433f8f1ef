/** Finds the listed clients that the end of a CA would lock out. A client that is not listed is unknown to the cluster. */
import { hasAccess, type MachineState } from "../access/certificate_machines.ts";
import { issuedIn, lastExpiryOf, revocationOf, type StoredCertificate } from "../access/certificate_records.ts";
import { type CaContext, ownCasOf } from "../access/own_cas.ts";
import type { ServiceContext } from "../context.ts";
import type { Records } from "./join_records.ts";

/** A certificate of the CA that is still valid, on one machine. */
export interface Holder {
  readonly certificate: StoredCertificate;
  /** Null if no machine has presented the certificate. */
  readonly machine: string | null;
  readonly expiresAt: number;
}

/** The leader asks several times per second, for as long as a rotation lasts. */
const unrevokedCache = new WeakMap<Records, readonly StoredCertificate[]>();

/** The holders of the CA with the key id `ca`, in the order of their records. */
export function holdersOf(
  context: CaContext & { readonly access: Pick<ServiceContext["access"], "rules"> },
  ca: string,
): readonly Holder[] {
  const { node, access, platform } = context;
  const { rules } = access;
  const state = { cas: ownCasOf(context).map(({ keyId }) => keyId), now: platform.wallTime() };
  return unrevokedIn(node.records)
    .filter(({ name = "" }) => !rules.enabled || rules.users.has(name))
    .flatMap((certificate) => holdersOfKey(certificate, ca, state));
}

/** The users whose clients need no certificate, and so may depend on a CA without being listed. */
export function passwordUsersOf({ access: { rules } }: ServiceContext): readonly string[] {
  if (!rules.enabled) return [];
  return [...rules.users.values()].filter(({ digest }) => digest.length > 0).map(({ name }) => name);
}

/** Whether any listed certificate is in a context that renews it. */
export function hasRenewingClients(records: Records): boolean {
  return unrevokedIn(records).some(({ machines = [] }) => machines.length > 0);
}

function unrevokedIn(records: Records): readonly StoredCertificate[] {
  return unrevokedCache.getOrInsertComputed(records, () =>
    issuedIn(records).filter((certificate) => revocationOf(records, certificate) === null),
  );
}

function holdersOfKey(
  certificate: StoredCertificate,
  ca: string,
  state: Pick<MachineState, "cas" | "now">,
): readonly Holder[] {
  const { machines, host } = certificate;
  const expiresAt = certificate.expiresAt === undefined ? -Infinity : lastExpiryOf(certificate);
  const valid = machines?.filter((machine) => hasAccess(machine, state)) ?? [];
  if (valid.length > 0)
    return valid
      .filter((machine) => machine.ca === ca)
      .map((machine) => ({ certificate, machine: machine.name, expiresAt: machine.expiresAt }));
  // A node renews the certificate of its host.
  if (host !== undefined) return [];
  // This includes a renewal that a machine has saved, and has not presented before its previous certificate expired.
  return certificate.ca === ca && expiresAt >= state.now ? [{ certificate, machine: null, expiresAt }] : [];
}

/** Describes the listed client certificates, for `proa cert ls` and the dashboard. Pure. */
import type { Json } from "./types.ts";

type Certificate = Json<"clientCertificate">;

/** An entry of `expiring`. Its expiry is the time at which its first client loses access. */
export type ExpiringCertificate = Certificate & {
  /** The latest expiry among the certificates of its key. Absent once the cluster accepts and renews none of them. */
  readonly lastsUntil?: string | undefined;
};

export interface CertificateRow {
  /** While it is `expiring`, its expiry is the time at which its first client loses access. */
  readonly certificate: Certificate;
  readonly state: "valid" | "revoked" | "contested" | "holds old CA" | "expiring" | "expired";
  /** `not seen`: the certificate can be renewed, but no machine has asked for that. Null if unknown or revoked. */
  readonly renewal: "automatic" | "not seen" | "never" | "by node" | null;
  /** Every machine that holds up the old CA or has missed its renewal, and then a few others. Null if the cluster knows none. */
  readonly machines: string | null;
}

/** One file may be imported on a whole fleet. */
const otherMachinesShownMax = 3;

/** Only the cluster decides that a certificate has ended: it then leaves `certificates`. */
export function expiringIn({
  certificates,
  expiring = [],
}: Json<"clientCertificates">): readonly ExpiringCertificate[] {
  const accepted = new Map(certificates.map((one) => [certificateKey(one), one.expires_at]));
  return expiring.map((one) => ({ ...one, lastsUntil: accepted.get(certificateKey(one)) ?? undefined }));
}

/** The certificates that need attention come first. `holders` is `held_by` in the status of the CA. */
export function certificateRows(
  list: Json<"clientCertificates">,
  holders: NonNullable<Json<"caStatus">["held_by"]>,
  nowMs: number,
): readonly CertificateRow[] {
  const held = Map.groupBy(holders, ({ serial }) => serial);
  const rowOf = (certificate: Certificate, byExpiry: CertificateRow["state"]): CertificateRow => {
    const own = held.get(certificate.serial) ?? [];
    const holding = own.flatMap(({ machine }) => machine ?? []);
    const state = otherStateOf(certificate, own.length > 0) ?? byExpiry;
    return { certificate, state, renewal: renewalOf(certificate), machines: machinesText(certificate, holding) };
  };
  const expiringKeys = new Set(list.expiring?.map(certificateKey));
  const rows = [
    ...expiringIn(list).map(({ lastsUntil, ...one }) => {
      if (lastsUntil === undefined) return rowOf(one, "expired");
      const isOutlasted = lastsUntil !== one.expires_at && Date.parse(one.expires_at ?? "") <= nowMs;
      return isOutlasted ? rowOf({ ...one, expires_at: lastsUntil }, "valid") : rowOf(one, "expiring");
    }),
    ...list.certificates.filter((one) => !expiringKeys.has(certificateKey(one))).map((one) => rowOf(one, "valid")),
  ];
  const rank = ({ state }: CertificateRow): number => (state === "valid" || state === "revoked" ? 1 : 0);
  return rows.toSorted((one, other) => rank(one) - rank(other));
}

/** Unique within the list, because several CAs may have used one serial number. */
export function certificateKey({ serial, issuer }: Certificate): string {
  return `${serial} ${issuer}`;
}

/** These states take precedence over the expiry. */
function otherStateOf(certificate: Certificate, isHolder: boolean): CertificateRow["state"] | null {
  if (certificate.revoked_at !== null) return "revoked";
  if (certificate.contested === true) return "contested";
  return isHolder ? "holds old CA" : null;
}

function renewalOf(certificate: Certificate): CertificateRow["renewal"] {
  const { revoked_at: revokedAt, node, renewable, machines = [], missed_by: missedBy = [] } = certificate;
  if (revokedAt !== null) return null;
  if (node !== null) return "by node";
  if (renewable === undefined) return null;
  if (!renewable) return "never";
  return machines.length + missedBy.length > 0 ? "automatic" : "not seen";
}

function machinesText(
  { machines = [], missed_by: missedBy = [] }: Certificate,
  holding: readonly string[],
): string | null {
  const missed = missedBy.filter((name) => !holding.includes(name));
  const others = machines.map(({ name }) => name).filter((name) => !holding.includes(name) && !missed.includes(name));
  const more = others.length - otherMachinesShownMax;
  const shown = [
    ...holding.map((name) => `${name} (old CA)`),
    ...missed.map((name) => `${name} (not renewed)`),
    ...others.slice(0, otherMachinesShownMax),
  ];
  return [...shown, ...(more > 0 ? [`${more} more`] : [])].join(", ") || null;
}

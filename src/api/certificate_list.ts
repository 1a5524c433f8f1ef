/** Describes the listed client certificates, for `proa cert ls` and the dashboard. Pure. */
import type { Json } from "./types.ts";

type Certificate = Json<"clientCertificate">;

export interface CertificateRow {
  /** Its expiry is that of its CA, if the CA ends first and soon. */
  readonly certificate: Certificate;
  readonly state: "valid" | "revoked" | "contested" | "holds old CA" | "expiring" | "expired";
  /** `not seen`: the certificate can be renewed, but no machine has asked for that. Null if unknown or revoked. */
  readonly renewal: "automatic" | "not seen" | "never" | "by node" | null;
  /** Every machine that holds up the old CA, and then a few others. Null if the cluster knows none. */
  readonly machines: string | null;
}

/** One file may be imported on a whole fleet. */
const otherMachinesShownMax = 3;

/** The certificates that need attention come first. `holders` is `held_by` in the status of the CA. */
export function certificateRows(
  { certificates, expiring = [] }: Json<"clientCertificates">,
  holders: NonNullable<Json<"caStatus">["held_by"]>,
  nowMs: number,
): readonly CertificateRow[] {
  const expiringKeys = new Set(expiring.map(certificateKey));
  const held = Map.groupBy(holders, ({ serial }) => serial);
  const rows = [...expiring, ...certificates.filter((one) => !expiringKeys.has(certificateKey(one)))].map(
    (certificate): CertificateRow => {
      const own = held.get(certificate.serial) ?? [];
      const facts = { isHolder: own.length > 0, isExpiring: expiringKeys.has(certificateKey(certificate)), nowMs };
      const holding = own.flatMap(({ machine }) => machine ?? []);
      const machines = machinesText(certificate, holding);
      return { certificate, state: stateOf(certificate, facts), renewal: renewalOf(certificate), machines };
    },
  );
  const rank = ({ state }: CertificateRow): number => (state === "valid" || state === "revoked" ? 1 : 0);
  return rows.toSorted((one, other) => rank(one) - rank(other));
}

/** Unique within the list, because several CAs may have used one serial number. */
export function certificateKey({ serial, issuer }: Certificate): string {
  return `${serial} ${issuer}`;
}

function stateOf(
  { revoked_at: revokedAt, expires_at: expiresAt, contested }: Certificate,
  { isHolder, isExpiring, nowMs }: { readonly isHolder: boolean; readonly isExpiring: boolean; readonly nowMs: number },
): CertificateRow["state"] {
  if (revokedAt !== null) return "revoked";
  if (contested === true) return "contested";
  if (isHolder) return "holds old CA";
  if (!isExpiring || expiresAt === null) return "valid";
  return Date.parse(expiresAt) < nowMs ? "expired" : "expiring";
}

function renewalOf({ revoked_at: revokedAt, node, renewable, machines = [] }: Certificate): CertificateRow["renewal"] {
  if (revokedAt !== null) return null;
  if (node !== null) return "by node";
  if (renewable === undefined) return null;
  if (!renewable) return "never";
  return machines.length > 0 ? "automatic" : "not seen";
}

function machinesText({ machines = [] }: Certificate, holding: readonly string[]): string | null {
  const others = machines.map(({ name }) => name).filter((name) => !holding.includes(name));
  const more = others.length - otherMachinesShownMax;
  const shown = [...holding.map((name) => `${name} (old CA)`), ...others.slice(0, otherMachinesShownMax)];
  return [...shown, ...(more > 0 ? [`${more} more`] : [])].join(", ") || null;
}

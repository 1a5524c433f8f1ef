/** Describes the record of a client certificate for the API. */
import type { Json } from "../../api/types.ts";
import { isoText } from "../../lib/time/moment.ts";
import { renewedSerial } from "../../net/tls/serial_number.ts";
import type { ServiceContext } from "../context.ts";
import { hasAccess } from "./certificate_machines.ts";
import { isRenewable, lastExpiryOf, type StoredCertificate } from "./certificate_records.ts";
import { ownCasOf } from "./own_cas.ts";

/** Shows the newest renewal of `certificate`. */
export function certificateJson(
  certificate: StoredCertificate & { readonly missedBy?: readonly string[] },
  context: ServiceContext,
): Json<"clientCertificate"> {
  const { name = null, issuer = null, expiresAt, revokedAt, renewedAt, lifetimeMs, isContested } = certificate;
  const cas = ownCasOf(context);
  const timeOf = (ms: number | undefined): string | null => (ms === undefined ? null : isoText(ms));
  const state = { cas: cas.map(({ keyId }) => keyId), now: context.platform.wallTime() };
  const machines = (certificate.machines ?? [])
    .filter((machine) => hasAccess(machine, state))
    .map(({ name, ca, expiresAt }) => ({ name, expires_at: isoText(expiresAt), old_ca: ca !== cas[0]?.keyId }));
  return {
    serial: newestSerialOf(certificate),
    name,
    issuer: renewedAt === undefined ? issuer : (cas.find(({ keyId }) => keyId === certificate.ca)?.name ?? issuer),
    node: nodeOf(certificate, context),
    // The bound of a restore matters only once the last known certificate has expired.
    expires_at: timeOf(expiresAt !== undefined && expiresAt < state.now ? lastExpiryOf(certificate) : expiresAt),
    revoked_at: timeOf(revokedAt),
    ...(lifetimeMs !== undefined && { renewable: isRenewable(certificate) }),
    ...lifetimeJson(certificate),
    ...(certificate.missedBy && { missed_by: [...certificate.missedBy] }),
    ...(isContested && { contested: true }),
    ...(machines.length > 0 && revokedAt === undefined && { machines }),
  };
}

/** The lifetime that an export must repeat to replace the certificate. Empty if the record has none. */
export function lifetimeJson({ lifetimeMs, fixedLifetimeMs }: StoredCertificate): { readonly lifetime_ms?: number } {
  const lifetime = lifetimeMs ?? fixedLifetimeMs;
  return lifetime === undefined ? {} : { lifetime_ms: lifetime };
}

export function newestSerialOf({ serial, renewedAt }: StoredCertificate): string {
  return renewedAt === undefined ? serial : renewedSerial(serial, renewedAt);
}

/** The member that replaces the certificate. A restored cluster reuses node ids. */
export function nodeOf({ host }: StoredCertificate, { node }: ServiceContext): number | null {
  return host?.clusterId === node.clusterId && node.servers.some(({ id }) => id === host.node) ? host.node : null;
}

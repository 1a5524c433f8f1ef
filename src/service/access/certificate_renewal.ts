/**
 * Decides what the certificate of a connection changes in the records, and whether it gets a successor. It writes and signs
 * nothing. The argument is in docs/internals/design.md#renewal-of-client-certificates.
 */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { isDrawnSerial } from "../../net/tls/serial_number.ts";
import { featureLevels } from "../../wire/mod.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { caRecord, hasDeadlinePassed } from "../join/join_records.ts";
import { leftBy, withMachine } from "./certificate_machines.ts";
import {
  isHostKey,
  isRenewable,
  lastExpiryOf,
  type RenewableCertificate,
  type StoredCertificate,
} from "./certificate_records.ts";
import { ownCasOf, signerOf } from "./own_cas.ts";
import { validRecordOf } from "./valid_record.ts";
import { backdateMs } from "../../net/tls/issue_time.ts";

/** What a client's request leads to, under the applied records. */
export type RenewalStep =
  /** Decide again once `records` are stored. */
  | { readonly kind: "store"; readonly records: readonly StoredCertificate[] }
  /** The record grants a successor, which may now be signed. */
  | { readonly kind: "sign"; readonly record: RenewableCertificate & { readonly renewedAt: number } }
  | { readonly kind: "none" };

export interface RenewalRequest {
  readonly certificate: ClientCertificate;
  readonly machine: string;
  /** When the request arrived. Milliseconds since 1970. */
  readonly arrivedAt: number;
}

/** A renewal is given to all requests during this part of a lifetime, which bounds the writes that a client can cause. */
const sharedPart = 0.1;

/** Whether the cluster has its own CA, and a feature level at which records have keys. */
export function recordsKeys({ node }: ServiceContext): boolean {
  return node.view(groupZero).level >= featureLevels.renewal && node.records.get(caRecord) !== null;
}

export function renewalStep(context: ServiceContext, request: RenewalRequest): RenewalStep {
  const { certificate, machine, arrivedAt } = request;
  const { records } = context.node;
  const now = context.platform.wallTime();
  const cas = ownCasOf(context).map(({ keyId }) => keyId);
  const [newestCa] = cas;
  const signer = acceptedSigner(context, certificate);
  if (signer === null || newestCa === undefined) return { kind: "none" };
  const record = validRecordOf(context, certificate);
  if (record === null) return { kind: "none" };
  // An old disk has this key, and must not decide for which machines a rotation waits.
  if (cas.length > 1 && isHostKey(records, certificate.keyId)) return { kind: "none" };

  // The holder of a recorded key and of the CA key can give a certificate any expiry.
  const expiresAt = Math.min(certificate.expiresAt, lastExpiryOf(record));
  let next = withMachine(record, { name: machine, ca: signer, expiresAt }, { records, cas, now });
  // Only a restore makes a client know a later certificate than the record.
  if (expiresAt > (record.expiresAt ?? Infinity)) next = { ...next, expiresAt };
  if (isRenewable(next) && (dueAt(context, certificate, next) ?? Infinity) <= now) {
    const { renewedAt = -Infinity, lifetimeMs } = next;
    const isRecent = renewedAt >= wholeSeconds(arrivedAt - lifetimeMs * sharedPart) && renewedAt < now + backdateMs / 2;
    if (!isRecent || next.ca !== newestCa) next = renewed(next, newestCa, now);
    else if (next === record) return { kind: "sign", record: { ...next, renewedAt } };
  }
  if (next === record) return { kind: "none" };
  const isNewMachine = record.machines?.some(({ name }) => name === machine) !== true;
  return { kind: "store", records: [next, ...(isNewMachine ? leftBy(machine, record, records) : [])] };
}

/** When `certificate` is due for renewal, in milliseconds since 1970. Null if it is not renewed. */
export function renewalTimeOf(context: ServiceContext, certificate: ClientCertificate): number | null {
  const record = acceptedSigner(context, certificate) === null ? null : validRecordOf(context, certificate);
  return record !== null && isRenewable(record) ? dueAt(context, certificate, record) : null;
}

/** `record` with a successor that `ca` signs at `now`. */
function renewed(record: RenewableCertificate, ca: string, now: number): RenewableCertificate {
  const renewedAt = wholeSeconds(now);
  return { ...record, ca, renewedAt, expiresAt: Math.max(record.expiresAt ?? 0, renewedAt + record.lifetimeMs) };
}

/** The lifetime of the successors of a certificate. Null if another tool has signed it, whose extensions they would lack. */
export function lifetimeOf(
  serial: string,
  { validFrom, expiresAt }: Pick<ClientCertificate, "validFrom" | "expiresAt">,
): number | null {
  const lifetimeMs = expiresAt - validFrom - backdateMs;
  return isDrawnSerial(serial) && lifetimeMs > 0 ? lifetimeMs : null;
}

/** A certificate states its validity in seconds. */
export function wholeSeconds(ms: number): number {
  return Math.floor(ms / 1000) * 1000;
}

/** The key id of the CA of `certificate`. Null unless a new connection could use the certificate under its own name. */
export function acceptedSigner(context: ServiceContext, certificate: ClientCertificate): string | null {
  const { rules, revoked } = context.access;
  if (!recordsKeys(context) || certificate.expiresAt < context.platform.wallTime()) return null;
  if (revoked.check({ certificate }) !== null) return null;
  if (rules.enabled && !rules.users.has(certificate.commonName)) return null;
  return signerOf(context, certificate)?.keyId ?? null;
}

/** The old CA outlives its deadline until the members have adopted the new CA. No client may renew in that time. */
function dueAt(context: ServiceContext, certificate: ClientCertificate, record: RenewableCertificate): number | null {
  const [newest] = ownCasOf(context);
  if (signerOf(context, certificate) === newest) {
    // The log has lost the renewal, and the record would end with the old CA.
    if (record.ca !== newest.keyId) return 0;
    return Math.min(certificate.expiresAt, lastExpiryOf(record)) - record.lifetimeMs / 2;
  }
  return hasDeadlinePassed(context.node.records, context.platform.wallTime()) ? null : 0;
}

/**
 * The cluster records of client certificates. A certificate is identified by its serial number and its issuer, and not by
 * its fingerprint: the holder of an ECDSA certificate can change the signature, and with it the fingerprint.
 */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import { type Serial, serialForms } from "../../net/tls/serial_number.ts";
import { type CommandCursor, type RecordChange, writeRecordChanges, writeRules } from "../../wire/mod.ts";
import type { Cryptography } from "../join/cryptography.ts";
import { authorityIn, type Records } from "../join/join_records.ts";

/** Followed by a {@link certificateId}. Holds a {@link StoredCertificate}. */
export const issuedRecordPrefix = "certificate/issued/";
/** The same for a revoked certificate. The name alone decides what is revoked. */
export const revokedRecordPrefix = "certificate/revoked/";

/** For each of the two prefixes, so that certificates leave room for the other cluster records. */
export const certificatesMax = 1000;

/** Times are in milliseconds since 1970. Of a certificate that was revoked by its number alone, little else is known. */
export interface StoredCertificate extends Serial {
  /** The common name of the issuer, or an empty string. If it is unknown, the serial number counts for every issuer. */
  readonly issuer?: string;
  readonly name?: string;
  /** Set if the certificate was not valid yet when it was added. */
  readonly validFrom?: number;
  readonly expiresAt?: number;
  /** With the operator's CA: set if the file did not lead to a CA that the node trusted. */
  readonly isUnverified?: true;
  /** In a cluster with its own CA: the key id of the newest CA that can have signed the certificate. */
  readonly ca?: string;
  /** Set for the certificate of root on the host of a node. A renewal keeps the key. */
  readonly host?: { readonly node: number; readonly clusterId: string; readonly keyId: string };
  readonly revokedAt?: number;
  /** Set if the cluster has recorded the certificate with its key. Format (0.7.0): the record lacks it. */
  readonly keyId?: string;
  /** The lifetime of each renewal. Null if the certificate must not be renewed. Format (0.7.0): the record lacks it. */
  readonly lifetimeMs?: number | null;
  /** The machines whose context has this key, each with the certificate that it has last presented. */
  readonly machines?: readonly Machine[];
}

export interface Machine {
  /** The host name, and a hash of the place of the context. */
  readonly name: string;
  /** The key id of the CA that has signed its certificate. */
  readonly ca: string;
  readonly expiresAt: number;
}

/** Short, and safe in a header, because it travels with each forwarded request. */
export function certificateId({ serial, issuer }: Pick<StoredCertificate, "serial" | "issuer">): string {
  return issuer === undefined ? serial : `${serial}-${(crc32(Buffer.from(issuer)) >>> 0).toString(16)}`;
}

/** The id for each form of the serial number. */
export function certificateIds(certificate: StoredCertificate): readonly string[] {
  return serialForms(certificate).map((serial) => certificateId({ ...certificate, serial }));
}

export function isSameCertificate(one: StoredCertificate, other: StoredCertificate): boolean {
  return one.issuer === other.issuer && serialForms(one).some((form) => serialForms(other).includes(form));
}

export function issuedIn(records: Records): readonly StoredCertificate[] {
  return records.list(issuedRecordPrefix).map(({ value }) => JSON.parse(value) as StoredCertificate);
}

export function revokedIn(records: Records): readonly StoredCertificate[] {
  return records.list(revokedRecordPrefix).map(({ value }) => JSON.parse(value) as StoredCertificate);
}

/** The revocation that covers `certificate`, or null. */
export function revocationOf(records: Records, certificate: StoredCertificate): StoredCertificate | null {
  const names = [...certificateIds(certificate), ...serialForms(certificate)];
  const [record = null] = names.flatMap((name) => records.get(revokedRecordPrefix + name) ?? []);
  return record === null ? null : (JSON.parse(record.value) as StoredCertificate);
}

/** Each certificate once. A certificate may have been added after its revocation, and then tells more about it. */
export function knownIn(records: Records): readonly StoredCertificate[] {
  const issued = issuedIn(records).map((certificate) => withRevocation(records, certificate));
  const byId = new Map([...issued, ...revokedIn(records)].map((one) => [certificateId(one), one]));
  const described = new Set([...byId.values()].flatMap((one) => (one.issuer === undefined ? [] : one.serial)));
  return [...byId.values()].filter(({ issuer, serial }) => issuer !== undefined || !described.has(serial));
}

export function withRevocation(records: Records, certificate: StoredCertificate): StoredCertificate {
  const revokedAt = revocationOf(records, certificate)?.revokedAt;
  return revokedAt === undefined ? certificate : { ...certificate, revokedAt };
}

export function storeChange(certificate: StoredCertificate): RecordChange {
  return { name: recordNameOf(certificate), value: JSON.stringify(certificate) };
}

export function deleteChange(certificate: StoredCertificate): RecordChange {
  return { name: recordNameOf(certificate), value: null };
}

/** Stores or deletes a revocation under each of its ids. */
export function revocationRecords(certificate: StoredCertificate, action: "store" | "delete"): readonly RecordChange[] {
  const value = action === "store" ? JSON.stringify(certificate) : null;
  return certificateIds(certificate).map((id) => ({ name: revokedRecordPrefix + id, value }));
}

function recordNameOf(certificate: StoredCertificate): string {
  return (certificate.revokedAt === undefined ? issuedRecordPrefix : revokedRecordPrefix) + certificateId(certificate);
}

/**
 * The commands of a revocation: its records, and a `rules` command without changes. The new policy revision makes every
 * node authorize its requests and watches again. That command is last, because it outdates the entry.
 */
export function revocationCommands(changes: readonly RecordChange[]): {
  readonly count: number;
  readonly body: Uint8Array;
} {
  const writer = new ByteWriter();
  writeRecordChanges(writer, changes);
  writeRules(writer, []);
  return { count: 2, body: writer.take() };
}

/** Whether `command` is the last of {@link revocationCommands}. */
export function isCertificateRevocation(command: CommandCursor): boolean {
  return command.kind === "rules" && command.body().length === 0;
}

/** The certificates of the cluster's own CAs, the newest first. Empty if the operator manages the certificates. */
export function ownCasIn(records: Records): readonly string[] {
  const authority = authorityIn(records);
  return authority === null ? [] : [authority.cert, ...(authority.previous ? [authority.previous.cert] : [])];
}

/** Returns the test for a certificate that no handshake accepts at `now`, because it has expired or its CA has ended. */
export function endTest(
  records: Records,
  { keyIdOf }: Cryptography,
  now: number,
): (certificate: StoredCertificate) => boolean {
  const cas = ownCasIn(records).map(keyIdOf);
  return ({ expiresAt = Infinity, ca }) => expiresAt < now || (ca !== undefined && !cas.includes(ca));
}

/** The cluster records of a cluster that has its own CA: the CA and its rotation, join tokens and unfinished replacements. */
import type { JoinToken } from "../../auth/join_token.ts";
import { invalidRequest, proa } from "../../lib/errors.ts";
import type { KeyPair } from "../../net/tls/issue.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { RecordChange } from "../../wire/mod.ts";
import type { Cryptography } from "./cryptography.ts";

export type Records = NodeService["records"];

export const caRecord = "join/ca";
/** Holds the id of the cluster that `--init` has set up. A restored cluster has a different id. */
export const initializedRecord = "join/initialized";
/** Exists while two CAs are trusted. Holds a {@link Rotation}. */
export const rotationRecord = "join/rotation";
/** Exists while a rotation limits the credentials of old disks, and has replaced the token secret. Holds a {@link Guard}. */
export const guardRecord = "join/guard";
/** Followed by a node id. Holds the revision of {@link caRecord} that the node's certificates and connections follow. */
export const adoptedRecordPrefix = "join/adopted/";
export const tokenRecordPrefix = "join/token/";
/** Followed by a service address. Holds the ids of the spaces that listed the former member there as a voter. */
export const replacementRecordPrefix = "join/replacing/";

export const joinTokenTtlMsDefault = 24 * 3_600_000;

export interface StoredToken extends Pick<JoinToken, "id" | "verifier"> {
  /** A token is valid only in the cluster that issued it: a restore must not bring back a revoked token. */
  readonly clusterId: string;
  /** Milliseconds since 1970; null if the token does not expire. */
  readonly expiresAt: number | null;
}

/** The CA that signs the cluster's certificates. */
export interface Authority extends KeyPair {
  /** Set if a rotation has made the CA: the members that were removed before that, and so never had its key. */
  readonly unknownTo?: readonly number[];
  /** The members that a forced rotation has left out. */
  readonly missedBy?: readonly number[];
  /** Those of them that have the key of this CA, and may still take a certificate of the ended CA for a peer. */
  readonly exposedBy?: readonly number[];
  /** The key ids of the CAs that have ended, newest first. Format (0.3.0): the record lacks them. */
  readonly ended?: readonly string[];
  /** When the first of `ended` has ended, in milliseconds since 1970. Format (0.5.0): the record lacks it. */
  readonly endedAt?: number;
  /** The fingerprint of that CA. Format (0.7.0): the record lacks it. */
  readonly endedFingerprint?: string;
  /** The CA that is being replaced, and the new CA as signed by it, for clients and nodes that know only the old one. */
  readonly previous?: { readonly cert: string; readonly crossCert: string };
}

/** Times are in milliseconds since 1970. Below the level `renewal`, a rotation has a deadline and awaits no clients. */
export interface Rotation {
  /** The deadline, at which the old CA ends whatever its clients do. Null if the rotation awaits the listed clients. */
  readonly endsAt: number | null;
  /** Without a deadline: when the old CA may end. The leader sets it while no listed client holds up that CA. */
  readonly releasedAt?: number;
  /** Whether a quorum suffices, instead of all members. */
  readonly isForced: boolean;
}

/** The request that has started a rotation. Empty if the rotation began below the level `renewal`. */
export interface Guard {
  /** The key id of the client's certificate, if the client had one. */
  readonly keyId?: string | undefined;
  readonly overlapMs?: number | undefined;
}

export function guardIn(records: Records): Guard | null {
  const record = records.get(guardRecord);
  return record === null ? null : (JSON.parse(record.value) as Guard);
}

export function rotationIn(records: Records): Rotation | null {
  const record = records.get(rotationRecord);
  return record === null ? null : (JSON.parse(record.value) as Rotation);
}

/** Whether the rotation in progress has a deadline that is not after `now`. */
export function hasDeadlinePassed(records: Records, now: number): boolean {
  return now >= (rotationIn(records)?.endsAt ?? Infinity);
}

/** Stores or deletes the rotation, unless it has changed since `records`. */
export function rotationChange(records: Records, rotation: Rotation | null): RecordChange {
  const value = rotation === null ? null : JSON.stringify(rotation);
  return { name: rotationRecord, value, ifRevision: records.get(rotationRecord)?.revision ?? 0 };
}

/** Stores `next`. Join tokens end with both entries, because a forger could create one before the guard takes effect. */
export function replacementOf(records: Records, next: Authority): readonly RecordChange[] {
  const obsolete = [...records.list(tokenRecordPrefix), ...records.list(adoptedRecordPrefix)];
  return [
    { name: caRecord, value: JSON.stringify(next), ifRevision: records.get(caRecord)?.revision ?? 0 },
    ...obsolete.map(({ name }) => ({ name, value: null })),
  ];
}

/** The cluster's CA; null if the cluster was not created with `--init`. */
export function authorityIn(records: Records): Authority | null {
  const record = records.get(caRecord);
  return record === null ? null : (JSON.parse(record.value) as Authority);
}

/** The key ids of the CAs that `authority` is known to succeed, newest first. */
export function replacedKeyIds({ previous, ended = [] }: Authority, { keyIdOf }: Cryptography): readonly string[] {
  return previous === undefined ? ended : [keyIdOf(previous.cert), ...ended];
}

/** Throws INVALID_REQUEST if the cluster has no CA. */
export function requireAuthority(records: Records): Authority {
  const authority = authorityIn(records);
  if (authority !== null) return authority;
  const hint = ["add members with ", proa`cluster add`, ", and start them with --id and --join"];
  throw invalidRequest("use join tokens", "this cluster was not created with proa node start --init", hint);
}

/** The tokens of the cluster, including expired tokens. */
export function tokensIn(records: Records, clusterId: string): readonly StoredToken[] {
  const all = records.list(tokenRecordPrefix).map(({ value }) => JSON.parse(value) as StoredToken);
  return all.filter((token) => token.clusterId === clusterId);
}

export function tokenChange({ id, verifier, clusterId, expiresAt }: StoredToken): RecordChange {
  return { name: tokenRecordPrefix + id, value: JSON.stringify({ id, verifier, clusterId, expiresAt }) };
}

/** The spaces whose voter lists the new member at `service` has to be added to; null if it replaces no member. */
export function inheritedSpaces(records: Records, service: string): readonly number[] | null {
  const record = records.get(replacementRecordPrefix + service);
  return record === null ? null : (JSON.parse(record.value) as number[]);
}

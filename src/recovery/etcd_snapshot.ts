/** Converts a snapshot of etcd 3.4 to 3.7 into a store, with its history, leases, users and roles. */
import { createHash } from "node:crypto";
import { BoltFile } from "./bolt_file.ts";
import { type ImportedLease, type ImportedVersion, Store } from "../store/mod.ts";
import { CorruptError, ProaError, WrongFormatError } from "../lib/errors.ts";
import { decodeMessage, KeyValue, StoredLease } from "../protocols/etcd/mod.ts";
import { type RandomAccessFile, chunksOfFile, sectionOf } from "../storage/mod.ts";
import { keyBytesMax, leaseTtlMsMax, leaseTtlMsMin } from "../wire/mod.ts";
import { indexOnlyStorage } from "./backup_reader.ts";
import { readEtcdPolicy } from "./etcd_policy.ts";

export interface EtcdSnapshot {
  readonly store: Store;
  /** SHA-256 of the database, in hexadecimal. */
  readonly digest: string;
  /** What the store lacks of the snapshot, or cannot use. One sentence each. */
  readonly losses: readonly string[];
}

const hashBytes = 32;
/** A key of the bucket `key`: u64 revision, `_`, u64 position in the revision. A `t` follows for a delete. */
const revisionBytes = 17;

/** Throws {@link CorruptError}, or a `ProaError` if the data exceeds a limit of proa. */
export function readEtcdSnapshot(
  file: RandomAccessFile,
  { skipHashCheck = false, storage = indexOnlyStorage() } = {},
): EtcdSnapshot {
  const bolt = new BoltFile(file);
  if (!bolt.has("key") || !bolt.has("meta"))
    throw new WrongFormatError("it is a bbolt database, but not a snapshot of etcd");
  const { digest, secret } = hashFile(file, skipHashCheck);
  // etcd rejects reads below a compaction as soon as it is scheduled.
  const compactions = ["finishedCompactRev", "scheduledCompactRev"].flatMap((key) => bolt.get("meta", key) ?? []);
  const { rules, records, losses } = readEtcdPolicy(bolt, secret);
  const store = Store.imported(
    {
      compactedRevision: Math.max(1, ...compactions.map(revisionOf)),
      versions: () => versionsOf(bolt),
      leases: Array.from(bolt.entries("lease"), ([, value]) => leaseOf(value)),
      rules,
      records,
    },
    storage,
  );
  return { store, digest, losses };
}

/**
 * Verifies the hash that `etcdctl snapshot save` appends. Also derives the secret that signs tokens: all nodes must
 * restore the same secret, and it must not be computable from the digest, which is printed.
 */
function hashFile(file: RandomAccessFile, skipHashCheck: boolean): { digest: string; secret: Uint8Array } {
  const hasHash = file.size % 512 === hashBytes;
  if (!hasHash && !skipHashCheck) {
    throw new ProaError(
      "DATA_CORRUPT",
      "The etcd snapshot has no checksum: it is truncated or a copy of member/snap/db",
      {
        hint: "use etcdctl snapshot save; to restore the database file of a stopped member, add --skip-hash-check",
      },
    );
  }
  const end = file.size - (hasHash ? hashBytes : 0);
  const hashes = [createHash("sha256"), createHash("sha256").update("token secret")] as const;
  for (const chunk of chunksOfFile(sectionOf(file, { length: end }))) for (const hash of hashes) hash.update(chunk);
  const digest = hashes[0].digest();
  if (!skipHashCheck && !digest.equals(file.read({ position: end, length: hashBytes })))
    throw new CorruptError("the etcd snapshot does not match its checksum");
  return { digest: digest.toString("hex"), secret: hashes[1].digest() };
}

function revisionOf(bytes: Buffer): number {
  const revision = bytes.length < revisionBytes ? NaN : Number(bytes.readBigUInt64BE());
  if (!Number.isSafeInteger(revision)) throw new CorruptError("the etcd snapshot has an invalid revision");
  return revision;
}

function* versionsOf(bolt: BoltFile): Generator<ImportedVersion> {
  for (const [position, bytes] of bolt.entries("key")) {
    const { key, value, create_revision: createRevision, version, lease } = decodeMessage(KeyValue, bytes);
    if (key.length === 0) continue; // left by etcdutl --bump-revision, which also compacts to this revision
    if (key.length > keyBytesMax) {
      const start = JSON.stringify(Buffer.from(key.subarray(0, 60)).toString());
      throw new ProaError("USAGE", `The etcd key that starts with ${start} exceeds the limit of ${keyBytesMax} bytes`, {
        hint: "delete the key in etcd, compact, and save a new snapshot",
      });
    }
    const isDelete = position.length > revisionBytes;
    if (!isDelete && (version < 1 || createRevision < 1)) throw new CorruptError("an etcd key has an invalid version");
    yield { key, value, createRevision, modRevision: revisionOf(position), version, lease: BigInt(lease), isDelete };
  }
}

function leaseOf(bytes: Uint8Array): ImportedLease {
  const { ID, TTL, RemainingTTL } = decodeMessage(StoredLease, bytes);
  const ttlMs = Math.min(Math.max(TTL * 1000, leaseTtlMsMin), leaseTtlMsMax);
  return { id: BigInt(ID), ttlMs, remainingMs: RemainingTTL > 0 ? Math.min(RemainingTTL * 1000, ttlMs) : ttlMs };
}

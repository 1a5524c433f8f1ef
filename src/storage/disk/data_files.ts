/**
 * The table of the files in a data directory, with the check and the source of repair for each. The start,
 * `proa log verify`, the scrub and the repair select their files here. The table is only data, so every layer can load it.
 */
import { join } from "node:path";

export interface DataFile {
  /** Relative to the data directory, with `/` on every platform. */
  readonly name: DataFileName;
  readonly part: FilePart;
  /** The access without which a start is refused. */
  readonly use?: FileUse;
  /** A node can run while the file is read-only, so only another owner or a folder that it cannot enter is a mistake. */
  readonly mayBeReadOnly?: true;
  readonly check: FileCheck;
  readonly source: RepairSource;
  /** A running node remembers the text, and its scrub restores the file from memory. */
  readonly isRemembered?: true;
}

export type DataFileName = keyof typeof rows;

/**
 * A recovery replaces the `store`, which includes the files that describe it. The `settings`, `pki` and the files of
 * `proa etcd` stay, and are also copied to the old store.
 */
export type FilePart = "store" | "lock" | "settings" | "pki" | "etcd" | "other";

/** A node reads a file, also writes it, only writes it, manages the files of a folder, or only creates a file in a folder. */
export type FileUse = "read" | "write" | "append" | "folder" | "create";

/** What an intact file satisfies. */
export type FileCheck =
  | "checksums" // every row, frame, chunk and value matches its checksum
  | "identity" // equals its copy in raft.db
  | "security" // has its schema and its checksum, if any; likewise codec, servers and member
  | "copy" // is unchanged since the node wrote it
  | "codec"
  | "servers"
  | "absent"
  | "empty"
  | "member"
  | "CA certificates" // exists, and each certificate is self-signed
  | "CA key" // belongs to a certificate in ca.crt
  | "chain" // each certificate is well-formed
  | "certificate" // is a chain, with a valid signature if ca.crt has the issuer
  | "key" // the private key matches the public key in the same file
  | "self-signed" // is signed with the key beside it
  | "none";

/** What restores a lost or corrupt file of a stopped node. */
export type RepairSource =
  | "voters" // `proa node repair`, from the other voters
  | "members" // the running node, from any member
  | "database" // `proa node repair`, from the copy in raft.db
  | "truncation" // `proa node repair`; the file is always empty
  | "new pair" // `proa node repair`; the next start creates a key and a certificate
  | "CA" // the start, from the CA in the node's data
  | "copy" // the start, from security.copy.json
  | "operator" // the operator's own copy
  | "repetition" // the command that was interrupted
  | "none"; // the node writes the file again, or runs without it

/** A refused start reports the first problem in this order. */
const rows = {
  "identity.json": { part: "store", use: "read", check: "identity", source: "database", isRemembered: true },
  "security.json": { part: "settings", use: "read", check: "security", source: "copy", isRemembered: true },
  "security.copy.json": { part: "settings", check: "copy", source: "none", isRemembered: true },
  "codec.json": { part: "settings", use: "read", check: "codec", source: "operator" },
  "quarantine.json": { part: "store", use: "read", check: "absent", source: "voters" },
  "joining.json": { part: "store", use: "read", check: "servers", source: "voters", isRemembered: true },
  "node.json": { part: "store", check: "none", source: "none" },
  "node.json.tmp": { part: "other", use: "write", check: "none", source: "none" },
  lock: { part: "lock", use: "write", check: "empty", source: "truncation" },

  "raft.db": { part: "store", use: "write", check: "checksums", source: "voters" },
  "raft.db-wal": { part: "store", use: "write", check: "checksums", source: "voters" },
  "raft.db-closing": { part: "store", check: "checksums", source: "voters" },
  snapshots: { part: "store", use: "folder", check: "checksums", source: "voters" },
  segments: { part: "store", use: "folder", check: "checksums", source: "members" },
  "raft.db-acknowledged": { part: "store", use: "write", check: "none", source: "none" },
  "raft.db-committed": { part: "store", use: "write", mayBeReadOnly: true, check: "none", source: "none" },
  "raft.db-reserve": { part: "store", check: "none", source: "none" },
  "scrub.json": { part: "store", check: "none", source: "none" },
  "token_expiries.json": { part: "other", check: "none", source: "none" },
  "reset-password": { part: "other", check: "none", source: "none" },

  pki: { part: "pki", use: "folder", mayBeReadOnly: true, check: "none", source: "none" },
  "pki/member.json": { part: "pki", use: "read", check: "member", source: "CA", isRemembered: true },
  "pki/ca.crt": { part: "pki", use: "read", check: "CA certificates", source: "CA", isRemembered: true },
  "pki/ca.key": { part: "pki", use: "read", check: "CA key", source: "CA", isRemembered: true },
  "pki/cross.crt": { part: "pki", use: "read", check: "chain", source: "CA", isRemembered: true },
  "pki/node.crt": { part: "pki", use: "read", check: "certificate", source: "CA", isRemembered: true },
  "pki/node.key": { part: "pki", use: "read", check: "key", source: "CA", isRemembered: true },
  "pki/root.crt": { part: "pki", use: "read", check: "certificate", source: "CA", isRemembered: true },
  "pki/root.key": { part: "pki", use: "read", check: "key", source: "CA", isRemembered: true },
  "pki/ca.history": { part: "pki", use: "read", check: "none", source: "none", isRemembered: true },
  "pki/ca.superseded": { part: "pki", use: "read", check: "none", source: "none", isRemembered: true },
  "pki/README": { part: "pki", check: "none", source: "none", isRemembered: true },

  member: { part: "etcd", check: "none", source: "none" },
  fixtures: { part: "etcd", check: "none", source: "none" },
  "fixtures/client/cert.pem": { part: "etcd", check: "self-signed", source: "new pair", isRemembered: true },
  "fixtures/client/key.pem": { part: "etcd", check: "key", source: "new pair", isRemembered: true },
  "fixtures/peer/cert.pem": { part: "etcd", check: "self-signed", source: "new pair", isRemembered: true },
  "fixtures/peer/key.pem": { part: "etcd", check: "key", source: "new pair", isRemembered: true },

  "restore.incomplete": { part: "other", check: "absent", source: "repetition" },
  "recovery.ready": { part: "other", check: "absent", source: "repetition" },
  "repair.incomplete": { part: "store", check: "absent", source: "repetition" },
  "recovery.new": { part: "other", check: "none", source: "none" },
  "recovery.outgoing": { part: "other", check: "none", source: "none" },
  "recovery.old": { part: "other", check: "none", source: "none" },
  "repair.new": { part: "other", check: "none", source: "none" },
  "before-repair": { part: "other", check: "none", source: "none" },
} as const satisfies Record<string, Omit<DataFile, "name">>;

/** All rows. No directory has all of these files. */
export const dataFiles: readonly DataFile[] = Object.keys(rows)
  .filter(isDataFileName)
  .map((name) => ({ name, ...rows[name] }));

/** The rows of the entries that are directly in the data directory. */
export const topLevelFiles: readonly DataFile[] = dataFiles.filter(({ name }) => !name.includes("/"));

/** The path of a file. The compiler rejects a name that the table lacks. */
export function dataPath(directory: string, name: DataFileName): string {
  return join(directory, name);
}

/** Whether an entry of a data directory belongs to the store. So does any variant of the database or the identity. */
export function isStoreFile(name: string): boolean {
  return partOf(name) === "store" || name.startsWith("raft.db") || name.startsWith("identity.json");
}

/** Whether a node reads or locks this entry of its data directory. */
export function isNodeFile(name: string): boolean {
  return isStoreFile(name) || partOf(name) === "lock" || partOf(name) === "settings";
}

/** Whether the table has a row with this name. */
export function isDataFileName(name: string): name is DataFileName {
  return Object.hasOwn(rows, name);
}

function partOf(name: string): FilePart | null {
  return isDataFileName(name) ? rows[name].part : null;
}

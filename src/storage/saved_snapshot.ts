/**
 * A snapshot exported from a cluster: one file that records its origin and ends with a digest. A node writes it as a
 * stream while it keeps serving. The reader treats the file as untrusted input.
 *
 *     file      head, a snapshot (snapshot_format.ts), digest
 *     head      u32 magic, u32 format, u32 length, facts as JSON, u32 CRC-32 of the head up to here
 *     digest    SHA-256 of everything before it
 */
import { createHash } from "node:crypto";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { crc32 } from "../lib/checksum.ts";
import { CorruptError } from "../lib/errors.ts";
import type { RandomAccessFile } from "./files.ts";
import { withoutPadding } from "./padded_snapshot.ts";
import { SnapshotDecoder } from "./snapshot_decoder.ts";
import { SnapshotEncoder } from "./snapshot_encoder.ts";
import { snapshotName, type SnapshotId, type SnapshotMeta } from "./snapshots.ts";

/** The metadata in the header of a saved snapshot. */
export interface SavedSnapshotMetadata extends SnapshotId {
  readonly clusterId: string;
  readonly cluster: string;
  /** The node that wrote it. */
  readonly nodeId: number;
  readonly revision: number;
  readonly keys: number;
  /** ISO 8601, by the clock of that node. */
  readonly savedAt: string;
  /** The version of proa that wrote it. */
  readonly version: string;
  /** The name of the space. Files of older builds lack this field and the following ones. */
  readonly space?: string;
  /** How many further spaces the store lists. Only `default` lists any. */
  readonly otherSpaces?: number;
  /** How many users the store holds. */
  readonly users?: number;
  /** Set if the data belongs to a state machine of `proa/raft`. Its revision counts commands. */
  readonly isReplica?: true;
}

/** "prsv". */
const magic = 0x70727376;
/** A higher number in a file means that a newer build wrote it. */
const format = 1;
const fixedHeadBytes = 3 * 4;
/** Larger than any valid header. Rejects a corrupt length field. */
const metadataBytesMax = 4096;
/** The length of the digest, which ends the file. */
export const digestBytes = 32;
/** The first bytes of a file that {@link metadataIn} needs. */
export const headBytesMax = 2 * metadataBytesMax;
/** The read size for computing the digest. */
const readBytes = 1024 * 1024;

const utf8 = new TextEncoder();

/** Encodes snapshot data that arrives in slices as a saved snapshot file. */
export class SavedSnapshotEncoder {
  private readonly hash = createHash("sha256");
  private readonly encoder: SnapshotEncoder;

  /** `write` gets the bytes of the file in order and must not keep them. */
  constructor(
    facts: Omit<SavedSnapshotMetadata, keyof SnapshotId>,
    meta: SnapshotMeta,
    private readonly write: (bytes: Uint8Array) => void,
  ) {
    const { group, index, term } = meta;
    this.put(encodeHead({ ...facts, group, index, term }));
    this.encoder = new SnapshotEncoder(meta, (bytes) => this.put(bytes));
  }

  append(slice: Uint8Array): void {
    this.encoder.append(slice);
  }

  finish(): void {
    this.encoder.finish();
    this.write(this.hash.digest());
  }

  private put(bytes: Uint8Array): void {
    this.hash.update(bytes);
    this.write(bytes);
  }
}

/** Reads a saved snapshot. */
export class SavedSnapshot {
  readonly facts: SavedSnapshotMetadata;
  private readonly decoder: SnapshotDecoder;

  /**
   * Reads both ends of `file`, and takes ownership of it: closes it on `close` or on failure. Throws
   * {@link CorruptError}.
   */
  constructor(private readonly file: RandomAccessFile) {
    this.file = file = withoutPadding(file);
    try {
      const { facts, bytes } = readHead(file);
      this.facts = facts;
      this.decoder = new SnapshotDecoder(snapshotName(facts), snapshotSection(file, bytes));
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /** The configuration of its cluster. */
  get meta(): SnapshotMeta {
    return this.decoder.meta;
  }

  /** The length of the file without padding. */
  get fileBytes(): number {
    return this.file.size;
  }

  /** The size of the snapshot data. */
  get bytes(): number {
    return this.decoder.bytes;
  }

  /**
   * Verifies the whole file and returns its digest in hexadecimal, which identifies it. Throws {@link CorruptError}.
   */
  verify(): string {
    this.decoder.verify(); // first, because its error locates the corruption
    return verifyDigest(this.file);
  }

  /** Reads the snapshot data. See {@link SnapshotDecoder.readAll}. */
  readAll(consume: (piece: Uint8Array) => void): void {
    this.decoder.readAll(consume);
  }

  close(): void {
    this.decoder.close();
  }
}

/** Checks the SHA-256 at the end of `file`, and returns it in hexadecimal. Throws {@link CorruptError}. */
export function verifyDigest(file: RandomAccessFile): string {
  const hash = createHash("sha256");
  const end = file.size - digestBytes;
  for (let position = 0; position < end; position += readBytes)
    hash.update(file.read({ position, length: Math.min(readBytes, end - position) }));
  const found = file.read({ position: end, length: digestBytes });
  const digest = hash.digest("hex");
  if (Buffer.from(found).toString("hex") !== digest) throw new CorruptError("the file does not match its digest");
  return digest;
}

/** The metadata of the file that begins with `head`. Throws {@link CorruptError}. */
export function metadataIn(head: Uint8Array): SavedSnapshotMetadata {
  return readHead({ size: head.length, read: ({ position, length }) => head.subarray(position, position + length) })
    .facts;
}

function encodeHead(facts: SavedSnapshotMetadata): Uint8Array {
  const text = utf8.encode(JSON.stringify(facts));
  const writer = new ByteWriter();
  writer.u32(magic);
  writer.u32(format);
  writer.u32(text.length);
  writer.bytes(text);
  writer.u32(crc32(writer.peek()));
  return writer.take();
}

/** The metadata and the size of the header. */
function readHead(file: Omit<RandomAccessFile, "close">): {
  readonly facts: SavedSnapshotMetadata;
  readonly bytes: number;
} {
  const fixed = new ByteReader(file.read({ position: 0, length: Math.min(fixedHeadBytes, file.size) }));
  if (fixed.remaining < fixedHeadBytes || fixed.u32() !== magic) throw new CorruptError("it is not a proa backup");
  const found = fixed.u32();
  if (found !== format) throw new CorruptError(`it has format ${found}, but this proa supports only ${format}`);
  const length = fixed.u32();
  const bytes = fixedHeadBytes + length + 4;
  if (length > metadataBytesMax) throw new CorruptError("head: length mismatch");
  if (bytes + digestBytes > file.size) throw new CorruptError("it is truncated");
  const head = file.read({ position: 0, length: bytes });
  const checksum = new ByteReader(head.subarray(bytes - 4)).u32();
  if (checksum !== crc32(head.subarray(0, bytes - 4))) throw new CorruptError("head: checksum mismatch");
  const text = new TextDecoder().decode(head.subarray(fixedHeadBytes, bytes - 4));
  return { facts: JSON.parse(text) as SavedSnapshotMetadata, bytes }; // verified by the checksum
}

/** The part of the file between the header and the digest. */
function snapshotSection(file: RandomAccessFile, headBytes: number): RandomAccessFile {
  return {
    size: file.size - headBytes - digestBytes,
    read: (range) => file.read({ ...range, position: headBytes + range.position }),
    close: () => file.close(),
  };
}

/** A role and its permissions. It is immutable, so policies share it together with its checksum and its indexes. */
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { checksumOfWritten, joinChecksums, type PartChecksum } from "../lib/joined_checksum.ts";
import { compareBytes } from "../lib/key_order.ts";
import { readName, readRight, type Right, writeName, writeRight } from "../wire/mod.ts";
import { Rights } from "./rights.ts";

export class Role {
  private joined: PartChecksum | undefined;
  private bySpace: ReadonlyMap<string, readonly Right[]> | undefined;
  private indexes: Map<string, Rights> | undefined;

  private constructor(
    readonly name: string,
    /** Sorted by space and range. */
    readonly rights: readonly Right[],
    /** The checksum of each permission. */
    private readonly checksums: readonly PartChecksum[],
  ) {}

  static empty(name: string): Role {
    return new Role(name, [], []);
  }

  /** Adds a permission, or replaces the permission on exactly the same range. */
  with(right: Right): Role {
    const { at, count } = this.find(right);
    const checksums = this.checksums.toSpliced(at, count, checksumOf(right));
    return new Role(this.name, this.rights.toSpliced(at, count, right), checksums);
  }

  /** Removes the permission on exactly this range. Null if there is none. */
  without(right: Right): Role | null {
    const { at, count } = this.find(right);
    return count === 0 ? null : new Role(this.name, this.rights.toSpliced(at, 1), this.checksums.toSpliced(at, 1));
  }

  /** The sort position of `right`, and how many permissions have the same range: 0 or 1. */
  private find(right: Right): { readonly at: number; readonly count: number } {
    let low = 0;
    for (let high = this.rights.length; low < high;) {
      const middle = (low + high) >> 1;
      const order = compareRights(this.rights[middle] ?? right, right);
      if (order === 0) return { at: middle, count: 1 };
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return { at: low, count: 0 };
  }

  allowedIn(space: string): readonly Right[] {
    this.bySpace ??= Map.groupBy(this.rights, (right) => right.space);
    return this.bySpace.get(space) ?? [];
  }

  /** The role's permissions in a space, indexed for checks. */
  rightsIn(space: string): Rights {
    const allowed = this.allowedIn(space);
    if (allowed.length === 0) return Rights.none;
    this.indexes ??= new Map();
    let rights = this.indexes.get(space);
    if (rights === undefined) this.indexes.set(space, (rights = new Rights(allowed)));
    return rights;
  }

  /** The checksum of what {@link write} appends. */
  get checksum(): PartChecksum {
    return (this.joined ??= joinChecksums(
      checksumOfWritten((writer) => this.writeHead(writer)),
      this.checksums,
    ));
  }

  write(writer: ByteWriter): void {
    this.writeHead(writer);
    for (const right of this.rights) writeRight(writer, right);
  }

  private writeHead(writer: ByteWriter): void {
    writeName(writer, this.name);
    writer.u16(this.rights.length);
  }

  /** The inverse of {@link write}. Throws {@link CorruptError}. */
  static read(reader: ByteReader): Role {
    const name = readName(reader);
    const rights = Array.from({ length: reader.u16() }, () => readRight(reader));
    return new Role(name, rights, rights.map(checksumOf));
  }
}

function checksumOf(right: Right): PartChecksum {
  return checksumOfWritten((writer) => writeRight(writer, right));
}

const unbounded = new Uint8Array(0);

function compareRights(a: Right, b: Right): number {
  if (a.space !== b.space) return a.space < b.space ? -1 : 1;
  return compareBytes(a.start, b.start) || compareBytes(a.end ?? unbounded, b.end ?? unbounded);
}

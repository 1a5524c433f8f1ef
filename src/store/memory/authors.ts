/**
 * The authors of the versions in memory. A version stores a number instead of a name. The numbers are local to a node:
 * images and the state hash use the names. A name is dropped with its last version, not with its user.
 */
import { assert } from "../../lib/assert.ts";
import { crc32 } from "../../lib/checksum.ts";
import { noAuthor } from "../../wire/mod.ts";

export interface Author {
  /** 0 for `noAuthor`. The numbers of dropped authors are reused. */
  readonly number: number;
  readonly name: string;
  /** The name in UTF-8. */
  readonly bytes: Uint8Array;
  /** See {@link authorChecksum}. */
  readonly checksum: number;
}

interface CountedAuthor extends Author {
  references: number;
}

const utf8 = new TextEncoder();

/** What an author adds to the state hash. Compatibility (0.4.0): 0 for `noAuthor`, so that all nodes compute the same hash. */
export function authorChecksum(name: string): number {
  return name === noAuthor ? 0 : crc32(utf8.encode(name));
}

export class Authors {
  private readonly byNumber: (CountedAuthor | null)[] = [];
  private readonly byName = new Map<string, CountedAuthor>();
  private readonly freed: number[] = [];

  constructor() {
    this.retain(this.named(noAuthor).number); // keeps the number 0
  }

  /** The number of names, including `noAuthor`. */
  get size(): number {
    return this.byName.size;
  }

  get(number: number): Author {
    return this.counted(number);
  }

  /** Adds the author if it is new. The caller must {@link retain} it. */
  named(name: string): Author {
    const known = this.byName.get(name);
    if (known !== undefined) return known;
    const number = this.freed.pop() ?? this.byNumber.length;
    const author = { number, name, bytes: utf8.encode(name), checksum: authorChecksum(name), references: 0 };
    this.byNumber[number] = author;
    this.byName.set(name, author);
    return author;
  }

  retain(number: number): void {
    this.counted(number).references++;
  }

  release(number: number): void {
    const author = this.counted(number);
    if (--author.references > 0) return;
    assert(number !== 0, "more versions without an author were dropped than were created");
    this.byNumber[number] = null;
    this.byName.delete(author.name);
    this.freed.push(number);
  }

  private counted(number: number): CountedAuthor {
    const author = this.byNumber[number] ?? null;
    assert(author !== null, "a version refers to an author that was dropped");
    return author;
  }
}

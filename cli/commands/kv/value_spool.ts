/** Holds values for the commands that must see all keys before they write any. */
import { wrapTemporaryFileErrors } from "../../../src/lib/system_errors.ts";
import type { Runtime } from "../../../src/runtime/runtime.ts";
import { createUnnamedFile } from "../../../src/storage/mod.ts";
import { scratchDirectory } from "../../../src/recovery/scratch_directory.ts";

/** Further values go to a temporary file. Bytes. */
const memoryBytesMax = 32 * 1024 * 1024;
/** A smaller value takes less memory than a reference to it. Bytes. */
const spooledBytesMin = 512;
/** The runtime lets hundreds of megabytes of larger buffers accumulate before it collects them. Bytes. */
const bufferBytesMin = 16 * 1024;

export class ValueSpool {
  private bytes = 0;
  private garbageBytes = 0;
  private file: ReturnType<typeof createUnnamedFile> | null = null;
  private readonly directory: string;

  constructor(
    private readonly runtime: Pick<Runtime, "collectGarbage">,
    ...preferred: readonly string[]
  ) {
    this.directory = scratchDirectory(...preferred);
  }

  /** A copy of `fields` whose `value` is read on each access, or `fields` itself. */
  keep<T extends { readonly key: Uint8Array; readonly value: Uint8Array }>(fields: T): T {
    const { length } = fields.value;
    if (length < spooledBytesMin || (this.bytes += length) <= memoryBytesMax) return fields;
    const read = wrapTemporaryFileErrors(this.directory, () =>
      append((this.file ??= createUnnamedFile(this.directory)), fields.value),
    );
    const copy = { ...fields, key: new Uint8Array(fields.key) }; // the key may be a view of a whole response
    this.countGarbage(length);
    return Object.defineProperty(copy, "value", { get: this.counting(read, length) });
  }

  private counting(read: () => Uint8Array, length: number): () => Uint8Array {
    return () => {
      this.countGarbage(length);
      return read();
    };
  }

  private countGarbage(length: number): void {
    if (length < bufferBytesMin || (this.garbageBytes += length) < memoryBytesMax) return;
    this.garbageBytes = 0;
    this.runtime.collectGarbage();
  }

  [Symbol.dispose](): void {
    this.file?.close();
  }
}

/** Returns a function that reads `value` back. A closure in the caller would keep the value in memory. */
function append(file: ReturnType<typeof createUnnamedFile>, value: Uint8Array): () => Uint8Array {
  const range = { position: file.size, length: value.length };
  file.append(value);
  return () => file.read(range);
}

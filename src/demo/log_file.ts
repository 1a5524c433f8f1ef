/** Reads the tail of a log file of any size, and the lines appended later. Returns only complete lines. */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { orNull } from "../lib/system_errors.ts";

/** How many bytes are read from the end of the file: about 10,000 lines. */
const tailBytesMax = 1024 * 1024;
const newline = 0x0a;

/** A file that grows at its end. It need not exist yet. */
export class LogFile {
  /** The offset of the first line that has not been returned. */
  private position = 0;

  constructor(private readonly path: string) {}

  /** The last lines of the file, oldest first, at most `count`. */
  lastLines(count: number): readonly string[] {
    const range = readRange(this.path, (size) => Math.max(0, size - tailBytesMax));
    const lines = this.wholeLines(range);
    if (range.start > 0) lines.shift(); // the first line may be incomplete
    return count === 0 ? [] : lines.slice(-count);
  }

  /** Skips the current content. */
  skipToEnd(): void {
    this.position = readRange(this.path, (size) => size).start;
  }

  /** The lines completed since the last call of any method. Starts over if the file was truncated. */
  newLines(): readonly string[] {
    return this.wholeLines(readRange(this.path, (size) => (size < this.position ? 0 : this.position)));
  }

  private wholeLines({ bytes, start }: FileRange): string[] {
    const end = bytes.lastIndexOf(newline) + 1;
    this.position = start + end;
    return end === 0 ? [] : bytes.toString("utf8", 0, end - 1).split("\n");
  }
}

interface FileRange {
  readonly bytes: Buffer;
  /** The file offset of the first line. */
  readonly start: number;
}

function readRange(path: string, startOf: (size: number) => number): FileRange {
  const descriptor = orNull(() => openSync(path, "r"), "ENOENT");
  if (descriptor === null) return { bytes: Buffer.alloc(0), start: 0 };
  try {
    const { size } = fstatSync(descriptor);
    const start = startOf(size);
    const bytes = Buffer.alloc(size - start);
    const count = readSync(descriptor, bytes, 0, bytes.length, start);
    return { bytes: bytes.subarray(0, count), start };
  } finally {
    closeSync(descriptor);
  }
}

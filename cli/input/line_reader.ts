/** Lines of a file or of stdin as they arrive, in bounded memory: nothing is read ahead of the caller. */
import { readTextChunks } from "./text_chunks.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** The maximum size of a line: a key and a 1 MiB value with each byte escaped as `\u00NN` in JSON. Bytes. */
const lineBytesMax = 8 * 1024 * 1024;

const lineFeed = 0x0a;
const carriageReturn = 0x0d;
const byteOrderMark = [0xef, 0xbb, 0xbf];

/** A line without its terminator, and its number, from 1. */
export interface Line {
  readonly number: number;
  /** UTF-8 where the file holds text, without a byte-order mark. */
  readonly bytes: Uint8Array;
}

/**
 * Yields the lines of `path` (`-` is stdin) in batches as they arrive. A line ends with LF or CRLF, or with CR if the
 * first lines do. Throws USAGE for a file that cannot be read.
 */
export function readLines(path: string): AsyncGenerator<readonly Line[], void, void> {
  return linesIn(readTextChunks(path));
}

/** Splits `chunks`, which are UTF-8, into lines. */
export async function* linesIn(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<readonly Line[], void, void> {
  const splitter = new LineSplitter();
  for await (const chunk of chunks) {
    const lines = splitter.push(chunk);
    if (lines.length > 0) yield lines;
  }
  const last = splitter.finish();
  if (last.length > 0) yield last;
}

class LineSplitter {
  /** Null until a line has ended. */
  private lineEnd: number | null = null;
  private number = 0;
  private pending: Uint8Array[] = [];
  private pendingBytes = 0;

  /** The lines that end in `chunk`. Throws TOO_LARGE. */
  push(chunk: Uint8Array): readonly Line[] {
    let rest = chunk;
    if (this.lineEnd === null) {
      rest = this.takePending(chunk);
      this.lineEnd = lineEndOf(rest);
    }
    const lines: Line[] = [];
    for (let end = this.endIn(rest); end !== -1; end = this.endIn(rest)) {
      lines.push(this.lineOf(rest.subarray(0, end)));
      rest = rest.subarray(end + 1);
    }
    if (rest.length > 0) this.pending.push(rest);
    this.pendingBytes += rest.length;
    if (this.pendingBytes <= lineBytesMax) return lines;
    const reason = `it is longer than ${lineBytesMax} bytes`;
    throw new ProaError("TOO_LARGE", `Cannot read line ${this.number + 1}: ${reason}`);
  }

  private endIn(bytes: Uint8Array): number {
    return this.lineEnd === null ? -1 : bytes.indexOf(this.lineEnd);
  }

  /** The text after the last line terminator. */
  finish(): readonly Line[] {
    return this.pending.length === 0 ? [] : [this.lineOf(new Uint8Array())];
  }

  private lineOf(end: Uint8Array): Line {
    let bytes = this.takePending(end);
    if (bytes.at(-1) === carriageReturn) bytes = bytes.subarray(0, -1);
    if (this.lineEnd === carriageReturn && bytes.includes(lineFeed)) {
      throw new ProaError(
        "USAGE",
        `Cannot read line ${this.number + 1}: it ends with LF, but earlier lines end with CR`,
        {
          hint: "save the file with consistent line endings",
        },
      );
    }
    // The byte-order mark of a concatenated file.
    if (byteOrderMark.every((byte, at) => bytes[at] === byte)) bytes = bytes.subarray(byteOrderMark.length);
    return { number: ++this.number, bytes };
  }

  private takePending(end: Uint8Array): Uint8Array {
    const bytes = this.pending.length === 0 ? end : Buffer.concat([...this.pending, end]);
    this.pending = [];
    this.pendingBytes = 0;
    return bytes;
  }
}

/** Prefers LF, because a CR may be part of a value. A CR at the very end may be the first half of CRLF. */
function lineEndOf(bytes: Uint8Array): number | null {
  if (bytes.includes(lineFeed)) return lineFeed;
  return bytes.subarray(0, -1).includes(carriageReturn) ? carriageReturn : null;
}

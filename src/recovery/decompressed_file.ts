/** Decompresses a file to a temporary copy, for readers that need random access. */
import { closeSync, createReadStream, createWriteStream, mkdtempSync, openSync, readSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { errorCode } from "../lib/system_errors.ts";
import { ProaError } from "../lib/errors.ts";
import { binaryFormatOf, unsupportedFormatReason } from "../lib/text_encoding.ts";

/** The number of leading bytes needed to detect a format. */
const headBytes = 20;

/**
 * Runs `work` with `path`, or with a temporary decompressed copy of a gzip or zstd file. Throws USAGE for other
 * compression formats, DATA_CORRUPT if decompression detects corruption (zstd does not report truncation), and
 * LOCAL_RESOURCE if there is no room for the copy.
 */
export async function withDecompressedFile<T>(path: string, work: (path: string) => T): Promise<T> {
  const head = headOf(path);
  const [format, formatError] = [binaryFormatOf(head), unsupportedFormatReason(head)];
  if (formatError === null || format === "bbolt") return work(path);
  if (format === null) throw new ProaError("USAGE", `Cannot use ${path}: ${formatError}`);
  const decompressor = format === "gzip" ? createGunzip() : createZstdDecompress();
  const directory = mkdtempSync(join(tmpdir(), "proa-snapshot-"));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once("exit", remove); // a signal skips the finally block
  try {
    const plain = join(directory, "plain");
    await pipeline(createReadStream(path), decompressor, createWriteStream(plain, { mode: 0o600 }));
    return work(plain);
  } catch (error) {
    throw toProaError(error, path, directory);
  } finally {
    remove();
    process.off("exit", remove);
  }
}

function headOf(path: string): Uint8Array {
  const head = new Uint8Array(headBytes);
  const descriptor = openSync(path, "r");
  try {
    return head.subarray(0, readSync(descriptor, head, 0, headBytes, 0));
  } finally {
    closeSync(descriptor);
  }
}

function toProaError(error: unknown, path: string, directory: string): unknown {
  const code = errorCode(error);
  if (code === null || error instanceof ProaError) return error;
  if (/^(?:Z_|ZSTD_|ERR_)/.test(code)) {
    return new ProaError("DATA_CORRUPT", `Cannot unpack ${path}: it is corrupt or truncated`, {
      hint: "use another copy, or save a new one with proa snapshot save",
      cause: error,
    });
  }
  return new ProaError("LOCAL_RESOURCE", `Cannot unpack ${path} to ${directory}: ${code}`, {
    hint: "set TMPDIR to a directory with more free space, or unpack the file yourself",
    cause: error,
  });
}

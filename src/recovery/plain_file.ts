/** Decrypts and decompresses a file to a temporary copy, for readers that need random access. */
import {
  closeSync,
  createReadStream,
  createWriteStream,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  statSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import zlib from "node:zlib";
import { PassThrough, type Transform } from "node:stream";
import { errorCode } from "../lib/system_errors.ts";
import { ProaError } from "../lib/errors.ts";
import { binaryFormatOf, unsupportedFormatReason } from "../lib/text_encoding.ts";
import { decrypt } from "../service/backup/encryption.ts";

type Chunks = AsyncIterable<Uint8Array>;

export interface BackupSource {
  /** A file or a pipe; `-` is stdin. */
  readonly path: string;
  /** What messages call the file. */
  readonly name: string;
  /** The secret keys for an encrypted file. */
  readonly identities: readonly string[];
}

/** The number of leading bytes needed to detect a format. */
const headBytes = 40;
/** Enough for a file that was compressed, encrypted and compressed again. */
const layersMax = 3;

/**
 * Runs `work` with `path`, or with a temporary copy of a pipe or of an age, gzip or zstd file. Throws USAGE for other
 * formats, DATA_CORRUPT if unpacking detects corruption (zstd does not report truncation), and LOCAL_RESOURCE if there is
 * no room for the copy.
 */
export async function withPlainFile<T>(
  { path, name, identities }: BackupSource,
  work: (path: string) => T,
): Promise<T> {
  const unpack = (current: string, layers: number): T | Promise<T> => {
    const head = headOf(current);
    const [format, formatError] = [binaryFormatOf(head), unsupportedFormatReason(head)];
    if (Buffer.from(head).includes("BEGIN AGE ENCRYPTED FILE"))
      throw new ProaError("USAGE", `Cannot use ${name}: it is encrypted as ASCII armor: decrypt it with age -d`);
    if (formatError === null || format === "bbolt") return work(current);
    if (format === null || layers === layersMax) throw new ProaError("USAGE", `Cannot use ${name}: ${formatError}`);
    const stage =
      format === "age"
        ? (input: Chunks) => decrypt(input, identities, name)
        : format === "gzip"
          ? zlib.createGunzip()
          : zstdDecompressor(name);
    return withCopy(name, [createReadStream(current), stage], async (copy) => unpack(copy, layers + 1));
  };
  if (path !== "-" && statSync(path).isFile()) return unpack(path, 0);
  return withCopy(name, [path === "-" ? process.stdin : createReadStream(path)], async (copy) => unpack(copy, 0));
}

/** Runs `work` with a temporary file that holds the bytes of `source`, after they have passed through `stage`. */
export async function withCopy<T>(
  source: string,
  [chunks, stage = new PassThrough()]: readonly [Chunks, (Transform | ((input: Chunks) => Chunks))?],
  work: (path: string) => Promise<T>,
): Promise<T> {
  let directory: string | null = null;
  const remove = (): void => {
    if (directory !== null) rmSync(directory, { recursive: true, force: true });
  };
  process.once("exit", remove); // a signal skips the finally block
  try {
    directory = mkdtempSync(join(tmpdir(), "proa-snapshot-"));
    const copy = join(directory, "copy");
    await pipeline(chunks, stage as Transform, createWriteStream(copy, { mode: 0o600 }));
    return await work(copy);
  } catch (error) {
    throw toProaError(error, source, tmpdir());
  } finally {
    remove();
    process.off("exit", remove);
  }
}

function zstdDecompressor(name: string): Transform {
  const { createZstdDecompress } = zlib as { createZstdDecompress?: () => Transform };
  if (createZstdDecompress !== undefined) return createZstdDecompress();
  const reason = `it is compressed with zstd, which Node.js ${process.versions.node} does not support`;
  throw new ProaError("USAGE", `Cannot use ${name}: ${reason}`, {
    hint: "unpack it with zstd -d, or use Node.js 22.15 or newer",
  });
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
      hint: "use another copy, or save a new one with proa backup save",
      cause: error,
    });
  }
  return new ProaError("LOCAL_RESOURCE", `Cannot copy ${path} to ${directory}: ${code}`, {
    hint: "set TMPDIR to a writable directory with enough room",
    cause: error,
  });
}

/**
 * Reads what the disk holds, even if the page cache has an intact copy. Uses O_DIRECT, which leaves that copy in place for
 * a repair. Other systems get ordinary reads: F_NOCACHE of macOS still returns the pages that are cached.
 */
import { closeSync, constants, fstatSync, openSync, read, readSync, statSync } from "node:fs";
import { orNull } from "../lib/system_errors.ts";

/**
 * What a file system does with O_DIRECT. Some accept the flag and still read from memory, such as tmpfs, ZFS, and btrfs
 * for compressed files. So only a read that the kernel has counted as block input is `proven`.
 */
type DirectAccess = "proven" | "accepted" | "rejected";

/** O_DIRECT requires that the position, the length and the address of a read are multiples of this size. */
export const blockBytes = 4096;
/** One step of a scrub, at any position. */
const bufferBytes = 256 * 1024 + 2 * blockBytes;

const accessByDevice = new Map<number, DirectAccess>();
/** One buffer for each read that has been in flight at the same time. */
const freeBuffers: Uint8Array[] = [];

/** Opens a file for {@link readUncached} and {@link loadUncached}. Throws the errors of the file system. */
export function openUncached(path: string): number {
  const descriptor = openDirect(path);
  if (descriptor !== null && canReadDirectly(descriptor)) return descriptor;
  if (descriptor !== null) closeSync(descriptor);
  return openSync(path, "r");
}

/** Null if the platform or the file system rejects O_DIRECT. Check {@link canReadDirectly} before the first read. */
export function openDirect(path: string): number | null {
  const open = (): number => openSync(path, constants.O_RDONLY | constants.O_DIRECT);
  const descriptor = process.platform === "linux" ? orNull(open, "EINVAL") : null;
  if (descriptor === null) accessByDevice.set(statSync(path).dev, "rejected");
  return descriptor;
}

/** Probes each file system once. */
export function canReadDirectly(descriptor: number): boolean {
  const { dev, size } = fstatSync(descriptor);
  // A small file may be stored in its inode, and a disk error says nothing about the file system.
  const access = accessByDevice.get(dev) ?? orNull(() => probe(descriptor));
  if (access !== null && size >= blockBytes) accessByDevice.set(dev, access);
  return access !== "rejected";
}

/** False if the files that were opened so far on the file system of `path` may have been read from a cache. */
export function bypassesCacheIn(path: string): boolean {
  const device = orNull(() => statSync(path).dev);
  return device === null || (accessByDevice.get(device) ?? "proven") === "proven";
}

/** Blocks. Like any read, it may fill only a part of `into`, and returns 0 at the end of the file. */
export function readUncached(descriptor: number, into: Uint8Array, position: number): number {
  const { blocks, start, finish } = alignedRead(into, position);
  let count = 0;
  try {
    count = readSync(descriptor, blocks, 0, blocks.length, start);
  } finally {
    count = finish(count);
  }
  return count;
}

/** Like {@link readUncached}, in the background. */
export function loadUncached(
  descriptor: number,
  into: Uint8Array,
  position: number,
  done: (error: Error | null, count: number) => void,
): void {
  const { blocks, start, finish } = alignedRead(into, position);
  read(descriptor, blocks, 0, blocks.length, start, (error, count) => done(error, finish(error === null ? count : 0)));
}

/** The whole of a small file. Throws the errors of the file system. */
export function readFileUncached(path: string): Buffer {
  const descriptor = openUncached(path);
  try {
    const bytes = Buffer.alloc(fstatSync(descriptor).size);
    let filled = 0;
    for (let count = 1; count > 0 && filled < bytes.length; filled += count)
      count = readUncached(descriptor, bytes.subarray(filled), filled);
    return bytes.subarray(0, filled);
  } finally {
    closeSync(descriptor);
  }
}

/** Reads the first block twice, because the first read may have filled a cache. */
function probe(descriptor: number): DirectAccess {
  const readFirstBlock = (): number => readUncached(descriptor, new Uint8Array(1), 0);
  const inputBlocks = (): number => orNull(() => process.resourceUsage().fsRead) ?? 0;
  if (orNull(readFirstBlock, "EINVAL") === null) return "rejected";
  const before = inputBlocks();
  readFirstBlock();
  return inputBlocks() > before ? "proven" : "accepted";
}

interface AlignedRead {
  readonly blocks: Uint8Array;
  readonly start: number;
  /** Receives the number of bytes in `blocks`, copies those that were requested, and returns their number. */
  readonly finish: (count: number) => number;
}

function alignedRead(into: Uint8Array, position: number): AlignedRead {
  const buffer = freeBuffers.pop() ?? newAlignedBuffer();
  const skipped = position % blockBytes;
  const length = Math.min(bufferBytes, Math.ceil((skipped + into.length) / blockBytes) * blockBytes);
  return {
    blocks: buffer.subarray(0, length),
    start: position - skipped,
    finish(count) {
      const requested = buffer.subarray(skipped, Math.min(count, skipped + into.length));
      into.set(requested);
      freeBuffers.push(buffer);
      return requested.length;
    },
  };
}

/**
 * A resizable buffer gets pages of its own in every runtime. No other allocation has a known alignment. It must have room
 * to grow: Bun protects the unused pages, and aborts under QEMU if there are none.
 */
function newAlignedBuffer(): Uint8Array {
  return new Uint8Array(new ArrayBuffer(bufferBytes, { maxByteLength: 2 * bufferBytes }));
}

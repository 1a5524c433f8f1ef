/** Complete reads and writes on a file descriptor, without a stream. They wait while a pipe is full or empty. */
import { sleepSync } from "../../src/lib/sleep.ts";
import { errorCode } from "../../src/lib/system_errors.ts";
import { constants, readSync, writeSync } from "node:fs";
import { reopenNonBlocking } from "../../src/runtime/non_blocking.ts";

/** The deadline for blocking, on the clock of `performance.now()`, and the error to throw when it passes. */
let limit: { readonly deadline: number; readonly error: Error } | null = null;

/** Makes any read or write that is still waiting on a pipe or terminal at `deadline` throw `error`. */
export function limitBlocking(deadline: number, error: Error): void {
  limit = { deadline, error };
}

/** Non-blocking descriptors, by the descriptor that they replace. */
const nonBlockingDescriptors = new Map<number, number>();

/**
 * Returns `descriptor`, or a non-blocking one for the same pipe or terminal, because timers cannot fire while the
 * process is blocked.
 */
function nonBlocking(descriptor: number, access: number): number {
  if (limit === null) return descriptor;
  const cached = nonBlockingDescriptors.get(descriptor);
  if (cached !== undefined) return cached;
  const opened = reopenNonBlocking(descriptor, access) ?? descriptor;
  nonBlockingDescriptors.set(descriptor, opened);
  return opened;
}

/** Writes all of `bytes`. False when the reader has closed the pipe. */
export function writeFully(descriptor: number, bytes: Uint8Array): boolean {
  // Errors are printed even after the deadline.
  const target = descriptor === 2 ? descriptor : nonBlocking(descriptor, constants.O_WRONLY);
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += writeSync(target, bytes, offset);
    } catch (error) {
      if (errorCode(error) === "EPIPE") return false;
      waitIfBusy(error);
    }
  }
  return true;
}

/** Reads until the end. Null when there are more than `bytesMax` bytes. */
export function readFully(descriptor: number, bytesMax: number): Uint8Array<ArrayBuffer> | null {
  let buffer = new Uint8Array(Math.min(bytesMax + 1, 64 * 1024));
  for (let length = 0; ;) {
    if (length === buffer.length) {
      if (length > bytesMax) return null;
      const grown = new Uint8Array(Math.min(bytesMax + 1, 2 * length));
      grown.set(buffer);
      buffer = grown;
    }
    const count = readSome(descriptor, buffer, length);
    if (count === 0) return length > bytesMax ? null : buffer.subarray(0, length);
    length += count;
  }
}

/** Waits for input and reads it into `buffer` at `offset`. Returns the number of bytes, or 0 at end of file. */
function readSome(descriptor: number, buffer: Uint8Array, offset: number): number {
  const source = nonBlocking(descriptor, constants.O_RDONLY);
  for (;;) {
    try {
      return readSync(source, buffer, offset, buffer.length - offset, null);
    } catch (error) {
      if (errorCode(error) === "EOF") return 0; // how Windows reports the end of a pipe
      waitIfBusy(error);
    }
  }
}

/** Waits a millisecond if a non-blocking descriptor is not ready, and rethrows every other error. */
function waitIfBusy(error: unknown): void {
  if (errorCode(error) !== "EAGAIN") throw error;
  if (limit !== null && performance.now() > limit.deadline) throw limit.error;
  sleepSync(1);
}

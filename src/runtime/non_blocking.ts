/**
 * Writes to pipes, sockets and terminals without waiting for their readers. An inherited descriptor stays in blocking
 * mode, because other processes share that mode. The thread pool is not used: a blocked thread would delay file
 * operations, and the exit of Node.js. Where the system offers no other way, Bun and Deno write from a thread of their own.
 */
import { constants, fstatSync, openSync, writeSync } from "node:fs";
import process from "node:process";
import { onNode } from "../lib/on_node.ts";
import { orNull } from "../lib/system_errors.ts";
import { mayUseLinux, openCLibrary } from "./c_library.ts";
import { IoThread } from "./io_thread.ts";
import { sendFlags, type SocketFunctions } from "./unix_datagram.ts";

/**
 * Returns the number of bytes written, which is 0 while the reader accepts none. The next call must pass a view of the
 * remaining bytes, unless they are given up. Throws the system error.
 */
export type TryWrite = (bytes: Uint8Array) => number;

/** PIPE_BUF on Linux: a pipe accepts a write of up to this size completely or not at all. */
export const atomicWriteBytesMax = 4096;

/** Opening this device, /dev/ptmx, again would create a new terminal. */
const terminalMultiplexer = 0x502;
const POLLOUT = 4;

/** A writer for an inherited descriptor. Null for a regular file, and if this system or runtime can only block. */
export function nonBlockingWriter(descriptor: number): TryWrite | null {
  const status = fstatSync(descriptor);
  if (status.isFile()) return null;
  const own = reopenNonBlocking(descriptor, constants.O_WRONLY);
  if (own !== null) return (bytes) => tryWrite(own, bytes);
  if (onNode) return process.platform === "win32" ? null : switchingWriter(descriptor);
  const system = status.isSocket() ? openCLibrary() : null;
  return system === null ? threadWriter(descriptor) : socketWriter(descriptor, system);
}

/**
 * A non-blocking descriptor for the same pipe or terminal, with a mode of its own. Null for other files, without /proc,
 * if the file belongs to another user, or if a named pipe has no reader.
 */
export function reopenNonBlocking(descriptor: number, access: number): number | null {
  if (!mayUseLinux()) return null;
  const status = fstatSync(descriptor);
  if (!status.isFIFO() && (!status.isCharacterDevice() || status.rdev === terminalMultiplexer)) return null;
  try {
    return openSync(`/proc/self/fd/${descriptor}`, access | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return null;
  }
}

/** A {@link TryWrite} on `descriptor`. It waits if the descriptor is in blocking mode. */
export function tryWrite(descriptor: number, bytes: Uint8Array): number {
  return orNull(() => writeSync(descriptor, bytes), "EAGAIN") ?? 0;
}

/**
 * Only a socket has a non-blocking call. Free space in a terminal may be too small for a line, and another process may
 * take that of a pipe, so `poll` does not make their writes safe.
 */
function socketWriter(descriptor: number, system: SocketFunctions): TryWrite {
  const request = new Uint8Array(Int32Array.of(descriptor, POLLOUT).buffer); // a little-endian `struct pollfd`
  return (bytes) => {
    const sent = system.sendto(descriptor, bytes, bytes.length, sendFlags, null, 0);
    if (sent >= 0) return sent;
    // A failed descriptor counts as ready, so the write throws its error.
    return system.poll(request, 1, 0) > 0 ? tryWrite(descriptor, bytes.subarray(0, atomicWriteBytesMax)) : 0;
  };
}

/**
 * A write waits briefly for its thread, so that the line precedes what a job or the other stream prints next. These waits
 * take at most `share` of the time, and `burstMs` at once.
 */
const threadWait = { share: 0.1, burstMs: 20 } as const;

/** Reports bytes only once the thread has written them, so that the caller knows which lines a stall has cost. */
function threadWriter(descriptor: number): TryWrite | null {
  const thread = IoThread.start(descriptor);
  if (thread === null) return null;
  let creditMs: number = threadWait.burstMs;
  let creditedAt = performance.now();
  const waitBriefly = (): void => {
    const now = performance.now();
    creditMs = Math.min(threadWait.burstMs, creditMs + (now - creditedAt) * threadWait.share);
    creditedAt = now;
    thread.wait(Math.max(0, creditMs));
    creditMs -= performance.now() - now;
  };
  /** The buffer of the write that has not been reported yet. */
  let pending: ArrayBufferLike | null = null;
  return (bytes) => {
    if (pending !== bytes.buffer) {
      if (!thread.wait(0)) return 0; // a write that was given up
      thread.beginWrite(bytes.subarray(0, atomicWriteBytesMax));
      pending = bytes.buffer;
      waitBriefly();
    }
    if (!thread.wait(0)) return 0;
    pending = null;
    return thread.result().length;
  };
}

/** Node.js cannot call the C library, so it leaves the blocking mode for the duration of each write. */
function switchingWriter(descriptor: number): TryWrite | null {
  const stream: { readonly _handle?: { setBlocking(isBlocking: boolean): void } } | null = orNull(() =>
    streamOf(descriptor),
  );
  const handle = stream?.["_handle"];
  if (handle === undefined) return null;
  handle.setBlocking(true); // the creation of the stream has changed the mode
  return (bytes) => {
    handle.setBlocking(false);
    try {
      return tryWrite(descriptor, bytes);
    } finally {
      handle.setBlocking(true);
    }
  };
}

/** Throws an error with a code unless `descriptor` is a standard stream, a terminal, a pipe or a stream socket. */
function streamOf(descriptor: number): object {
  if (descriptor === 1) return process.stdout;
  if (descriptor === 2) return process.stderr;
  const { isatty, WriteStream } = process.getBuiltinModule("node:tty");
  const { Socket } = process.getBuiltinModule("node:net");
  return isatty(descriptor) ? new WriteStream(descriptor) : new Socket({ fd: descriptor, readable: false });
}

/** The path of a log, opened for appending: a regular file, a named pipe, a device or an inherited descriptor. */
import { closeSync, constants, fstatSync, openSync, statSync } from "node:fs";
import process from "node:process";
import { orNull } from "../lib/system_errors.ts";
import { appenderOf } from "./appending.ts";
import { descriptorNamedBy } from "./descriptor_path.ts";
import { descriptorAt, type InheritedOutput, inheritedOutput, streamAt } from "./inherited_output.ts";
import { tryWrite, type TryWrite } from "./non_blocking.ts";

export class LogTarget {
  /** Identifies a pipe, a socket or a terminal among all that this process writes. */
  readonly file: string;
  /** Null while a named pipe has had no reader. */
  private descriptor: number | null;
  private readonly inherited: InheritedOutput | null;
  private readonly namesDescriptor: boolean;
  /** Null if writes can block, as those to a regular file do. */
  private readonly writer: TryWrite | null = null;

  /** Creates a missing file with `mode`. Does not wait for the reader of a named pipe. Throws the system error. */
  constructor(
    private readonly path: string,
    mode: number,
  ) {
    this.namesDescriptor = descriptorNamedBy(path) !== null;
    this.inherited = inheritedAt(path);
    if (this.inherited !== null) {
      this.file = this.inherited.file;
      this.descriptor = this.inherited.descriptor;
      this.writer = this.inherited.writer;
    } else if (isStream(path)) {
      this.file = streamAt(path);
      this.descriptor = openStream(path);
      this.writer = (bytes) => {
        this.descriptor ??= openStream(path);
        return this.descriptor === null ? 0 : tryWrite(this.descriptor, bytes);
      };
    } else {
      this.file = path;
      this.descriptor = openSync(path, "a", mode);
    }
  }

  /** The descriptor for the next write if that write can block; otherwise null. */
  get blockingDescriptor(): number | null {
    if (this.inherited?.isRegularFile === true) return appenderOf(this.inherited.descriptor)();
    return this.writer === null ? this.descriptor : null;
  }

  /** See {@link TryWrite}. */
  tryWrite(bytes: Uint8Array): number {
    const descriptor = this.blockingDescriptor;
    return descriptor === null ? (this.writer?.(bytes) ?? 0) : tryWrite(descriptor, bytes);
  }

  /** Whether the file was moved or deleted. Throws the system error. */
  isRotated(): boolean {
    if (this.namesDescriptor) return false;
    if (this.descriptor === null) return !isStream(this.path);
    return statSync(this.path, { throwIfNoEntry: false })?.ino !== fstatSync(this.descriptor).ino;
  }

  close(): void {
    if (this.descriptor !== null && this.inherited === null) closeSync(this.descriptor);
  }
}

/**
 * An inherited descriptor cannot be opened by its path if it is a socket, as under systemd, or belongs to another user.
 * A regular file would get a second offset. Null if `path` must be opened, which may also avoid blocking writes.
 */
function inheritedAt(path: string): InheritedOutput | null {
  const descriptor = descriptorAt(path);
  if (descriptor === null) return null;
  const output = inheritedOutput(descriptor);
  return output.writer === null && isStream(path) ? null : output;
}

/** Windows has no non-blocking mode. Outside Linux, opening a path such as /dev/fd/3 duplicates the descriptor together with its blocking mode. */
function isStream(path: string): boolean {
  if (process.platform === "win32" || (process.platform !== "linux" && path.startsWith("/dev/fd/"))) return false;
  const status = statSync(path, { throwIfNoEntry: false });
  return status !== undefined && (status.isFIFO() || status.isCharacterDevice());
}

/** Null if a named pipe has no reader. */
function openStream(path: string): number | null {
  const { O_WRONLY, O_APPEND, O_NONBLOCK, O_NOCTTY } = constants;
  const open = (): number => openSync(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY);
  return statSync(path).isFIFO() ? orNull(open, "ENXIO") : open();
}

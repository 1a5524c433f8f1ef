/** The descriptors that a log shares with other output of this process: stdout, stderr and `/dev/fd/N`. */
import { type BigIntStats, fstatSync, statSync } from "node:fs";
import process from "node:process";
import { orNull } from "../lib/system_errors.ts";
import { descriptorNamedBy } from "./descriptor_path.ts";
import { nonBlockingWriter, type TryWrite } from "./non_blocking.ts";

/** An inherited descriptor. All descriptors of one file have the same output, so that their writes are ordered. */
export interface InheritedOutput {
  readonly descriptor: number;
  /** Identifies the file. */
  readonly file: string;
  readonly isRegularFile: boolean;
  /** Null if writes can block, as those to a regular file do. */
  readonly writer: TryWrite | null;
}

const standardStreams = [2, 1];

const outputs = new Map<string, InheritedOutput>();

/** Throws the system error if `descriptor` is not open. */
export function inheritedOutput(descriptor: number): InheritedOutput {
  const file = fileOf(descriptor);
  const output = outputs.get(file) ?? {
    descriptor,
    file,
    isRegularFile: fstatSync(descriptor).isFile(),
    writer: nonBlockingWriter(descriptor),
  };
  outputs.set(file, output);
  return output;
}

/** The open descriptor that `path` names, or the standard stream that is redirected to the regular file at `path`. */
export function descriptorAt(path: string): number | null {
  const named = descriptorNamedBy(path);
  if (named !== null) return orNull(() => isOutput(fstatSync(named, { bigint: true }))) === true ? named : null;
  const status = orNull(() => statSync(path, { bigint: true }));
  if (status?.isFile() !== true) return null;
  return standardStreams.find((stream) => orNull(() => fileOf(stream)) === identityOf(status)) ?? null;
}

/** Identifies the pipe or device at `path` as {@link InheritedOutput} does. Throws the system error. */
export function streamAt(path: string): string {
  // The controlling terminal has a second name, and is almost always the terminal of the standard streams.
  const isTerminal = (stream: number): boolean => process.getBuiltinModule("node:tty").isatty(stream);
  const terminal = path === "/dev/tty" ? standardStreams.find(isTerminal) : undefined;
  return terminal === undefined ? (identityOf(statSync(path, { bigint: true })) ?? path) : fileOf(terminal);
}

/** A descriptor that was not inherited may be an event queue or a timer of the runtime. */
function isOutput(status: BigIntStats): boolean {
  return status.isFile() || status.isFIFO() || status.isSocket() || status.isCharacterDevice();
}

function fileOf(descriptor: number): string {
  return identityOf(fstatSync(descriptor, { bigint: true })) ?? `/dev/fd/${descriptor}`;
}

/** Null for a file without an inode number, such as a console of Windows. */
function identityOf({ dev, ino }: BigIntStats): string | null {
  return ino === 0n ? null : `${dev}:${ino}`;
}

/**
 * Writes to the end of a regular file that this process has inherited. After `>file`, the descriptor has an offset of its
 * own, at which it would overwrite the lines of other writers, or leave a hole in a file that was truncated.
 */
import { constants, fstatSync, openSync, readFileSync } from "node:fs";
import { orNull } from "../lib/system_errors.ts";
import { mayUseLinux, openCLibrary } from "./c_library.ts";

/** Returns the descriptor for the next write. */
export type Appender = () => number;

const F_GETFL = 3;
const F_SETFL = 4;

const appenders = new Map<number, Appender>();

/** Outside Linux, and on Node.js with the file of another user, writes continue at the offset of `descriptor`. */
export function appenderOf(descriptor: number): Appender {
  const appender = appenders.get(descriptor) ?? newAppender(descriptor);
  appenders.set(descriptor, appender);
  return appender;
}

function newAppender(descriptor: number): Appender {
  if (!mayUseLinux() || stateOf(descriptor)?.isAppending === true || setAppendMode(descriptor)) return () => descriptor;
  const own = orNull(() => openSync(`/proc/self/fd/${descriptor}`, constants.O_WRONLY | constants.O_APPEND));
  if (own === null) return () => descriptor;
  // The inherited descriptor is preferred, because the processes that share its offset write there next.
  return () => (orNull(() => stateOf(descriptor)?.offset === fstatSync(descriptor).size) === true ? descriptor : own);
}

/** As GNU make does. The mode also holds for the runtime's own messages, and for the processes that share it. */
function setAppendMode(descriptor: number): boolean {
  const system = openCLibrary();
  if (system === null) return false;
  const flags = system.fcntl(descriptor, F_GETFL, 0);
  return flags >= 0 && system.fcntl(descriptor, F_SETFL, flags | constants.O_APPEND) === 0;
}

/** Null without /proc. */
function stateOf(descriptor: number): { readonly offset: number; readonly isAppending: boolean } | null {
  const text = orNull(() => readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8")) ?? "";
  const [, offset, flags] = /^pos:\s*(\d+)\nflags:\s*(\d+)/.exec(text) ?? [];
  if (offset === undefined || flags === undefined) return null;
  return { offset: Number(offset), isAppending: (parseInt(flags, 8) & constants.O_APPEND) !== 0 };
}

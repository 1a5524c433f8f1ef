/** `F_FULLFSYNC` for Bun on macOS. Bun uses the system's SQLite, whose `fullfsync` only orders writes. */
import type * as Ffi from "bun:ffi";
import { closeSync, openSync } from "node:fs";
import { SqliteError } from "./runtime.ts";

const fullFsync = 51;

/** Returns a function that waits until the drive that holds `path` has written its whole cache. */
export function driveFlusher(path: string): () => void {
  const { dlopen } = process.getBuiltinModule("bun:ffi") as typeof Ffi;
  // fcntl is variadic, but this command takes only the two fixed arguments.
  const { symbols } = dlopen("/usr/lib/libSystem.B.dylib", { fcntl: { args: ["i32", "i32"], returns: "i32" } });
  let isSupported = false;
  return () => {
    const file = openSync(path, "r+");
    const failed = symbols.fcntl(file, fullFsync) === -1;
    closeSync(file);
    // Some file systems always reject the command. There, SQLite's own sync is all that is available.
    if (failed && isSupported) throw new SqliteError("SQLITE_IOERR", "disk I/O error (F_FULLFSYNC failed)");
    isSupported ||= !failed;
  };
}

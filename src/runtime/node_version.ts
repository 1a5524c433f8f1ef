/** Checks whether this Node.js version can run more than a client. Imports nothing that older versions lack. */
import { isBuiltin } from "node:module";
import process from "node:process";
import { ProaError } from "../lib/errors.ts";

/** Throws a `ProaError` that says what to install if this Node.js has no SQLite. */
export function requireSqlite(): void {
  if (isBuiltin("node:sqlite")) return;
  throw new ProaError(
    "LOCAL_RESOURCE",
    `Cannot run proa on Node.js ${process.versions.node}: it comes without SQLite`,
    {
      hint:
        "install Node.js 22.13 or newer, or the standalone proa executable; the client library works on this " +
        "version",
    },
  );
}

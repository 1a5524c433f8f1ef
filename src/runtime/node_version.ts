/** Which versions of Node.js can run more than clients. Loads nothing that older ones lack. */
import { isBuiltin } from "node:module";
import process from "node:process";
import { ProaError } from "../lib/errors.ts";

/** Throws a `ProaError` that says what to install, where this Node.js comes without SQLite. */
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

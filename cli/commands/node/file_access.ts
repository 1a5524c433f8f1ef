/** Detects files in a data directory that belong to another user, typically after a command was run as root. */
import { accessSync, constants, statSync } from "node:fs";
import { join } from "node:path";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { hasCode } from "../../../src/lib/system_errors.ts";

const names = [
  "",
  "identity.json",
  "security.json",
  "lock",
  "raft.db",
  "raft.db-wal",
  "raft.db-committed",
  "snapshots",
  "pki",
];

/** Throws LOCAL_RESOURCE with the command that fixes the ownership. Other problems are reported when the files are opened. */
export function refuseUnreadableFiles(data: string): void {
  const uid = process.getuid?.();
  for (const path of names.map((name) => join(data, name))) {
    let owner = uid;
    try {
      owner = statSync(path).uid;
      accessSync(path, constants.R_OK | (path.endsWith(".json") ? 0 : constants.W_OK));
    } catch (error) {
      if (!hasCode(error, "EACCES") || uid === undefined || owner === uid) continue;
      throw new ProaError(
        "LOCAL_RESOURCE",
        `Cannot use ${path}: its owner is uid ${owner}, and the node runs as uid ${uid}`,
        {
          hint: `run as root: chown -R ${uid} ${quoteWord(data)}`,
        },
      );
    }
  }
}

/** Keeps etcd and proa from using each other's data directory. */
import { chownSync, existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { writeStateFile } from "../../../src/server/state_files.ts";
import { hasIdentity, rejectEtcdDirectory } from "../../../src/storage/mod.ts";

/** etcd keeps all its data in a directory of this name. */
const etcdEntry = "member";

/** Throws DATA_FOREIGN if etcd has written to `data`. */
export function rejectEtcdData(data: string): void {
  if (!hasIdentity(data)) return rejectEtcdDirectory(data);
  const path = join(data, etcdEntry);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return;
  throw new ProaError("DATA_FOREIGN", `${data} holds data of both proa and etcd, and was left unchanged`, {
    hint: `etcd does not read proa's data, so it started empty here; to continue with proa's data, move ${path} aside`,
  });
}

/** A package upgrade can put etcd back in place of proa. etcd then fails on this file instead of starting empty. */
export function lockOutEtcd(data: string): void {
  const path = join(data, etcdEntry);
  writeStateFile(path, "This is a data directory of proa. This file keeps etcd from starting here.\n");
  const { uid, gid } = statSync(data); // root may restore into the directory of the user that runs the member
  if (uid !== 0 && statSync(path).uid === 0) chownSync(path, uid, gid);
}

/** The command for a directory of `proa etcd`, which `proa node start` must not start; null for other directories. */
export function etcdStartCommand(data: string): string | null {
  return isLockedOut(data) ? `proa etcd --data-dir ${quoteWord(data)}` : null;
}

/** The entries of `data` that `proa etcd` created besides the store: the lockout file and the `--auto-tls` files. */
export function etcdMemberFiles(data: string): readonly string[] {
  return isLockedOut(data) ? [etcdEntry, "fixtures"] : [];
}

function isLockedOut(data: string): boolean {
  const path = join(data, etcdEntry);
  return existsSync(path) && statSync(path).isFile();
}

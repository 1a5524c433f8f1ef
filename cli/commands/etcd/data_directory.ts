/** Keeps etcd and proa from using each other's data directory. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { ProaError } from "../../../src/lib/errors.ts";
import { writeStateFile } from "../../../src/server/state_files.ts";
import { hasIdentity, refuseEtcdDirectory } from "../../../src/storage/mod.ts";

/** etcd keeps all its data in a directory of this name. */
const etcdEntry = "member";

/** Throws DATA_FOREIGN if etcd has written to `data`. */
export function refuseEtcdData(data: string): void {
  if (!hasIdentity(data)) return refuseEtcdDirectory(data);
  const path = join(data, etcdEntry);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return;
  throw new ProaError("DATA_FOREIGN", `${data} holds data of both proa and etcd, and was left unchanged`, {
    hint: `etcd does not read proa's data, so it started empty here; to continue with proa's data, move ${path} aside`,
  });
}

/** A package upgrade can put etcd back in place of proa. etcd then fails on this file instead of starting empty. */
export function lockOutEtcd(data: string): void {
  writeStateFile(join(data, etcdEntry), "This is a data directory of proa. This file keeps etcd from starting here.\n");
}

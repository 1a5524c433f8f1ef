/** Recognises a data directory of etcd, which proa never opens or changes. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ProaError } from "../lib/errors.ts";

/** Throws DATA_FOREIGN, with the steps to migrate, if `directory` holds the data of an etcd member. */
export function rejectEtcdDirectory(directory: string): void {
  if (!["snap", "wal"].some((name) => existsSync(join(directory, "member", name)))) return;
  throw new ProaError("DATA_FOREIGN", `${directory} is a data directory of etcd, and was left unchanged`, {
    hint:
      "to migrate: 1. with etcd running and its clients stopped, run etcdctl snapshot save etcd.db; " +
      "2. stop etcd and move this directory aside; " +
      "3. on each member, run proa snapshot restore etcd.db with its --name, --initial-cluster and --data-dir; " +
      "4. start proa etcd with the old flags. See docs/guides/migrating_from_etcd.md",
  });
}

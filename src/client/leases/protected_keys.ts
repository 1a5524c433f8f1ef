/** Classifies a key by its relation to locks and leases, and says which kinds each command protects. The dashboard loads it too. */
import type { KeyValue } from "../keys/key_value.ts";
import { isNamedByLease, lockApiOf, lockNameOf } from "./lock_entries.ts";

/** Every version of a key has exactly one kind. The last three are named `NAME/ID`, after their own lease. */
export type KeyKind =
  /** Has no lease, and is outside the lock prefix. */
  | "ordinary"
  /** Has a lease, and is of no other kind. */
  | "leased"
  /** Is under the lock prefix, and is no period record: a holder or waiter of a lock, semaphore or election. */
  | "proa_lock"
  /** Records the last run of a periodic job. It is under the lock prefix, but in no queue. */
  | "period_record"
  /** A holder or waiter of an etcd lock, which has no value. */
  | "etcd_lock"
  /** A candidate of an etcd election, or a service that an etcd client has registered. Nothing tells the two apart. */
  | "etcd_announcement"
  /** Its ID has leading zeros. etcdctl prints an ID in that form, but no lock of etcd uses it. */
  | "padded_id";

/** A version of a key. Without `value`, an `etcd_announcement` counts as an `etcd_lock`. */
export type ClassifiedKey = Pick<KeyValue, "key" | "lease"> & Partial<Pick<KeyValue, "value">>;

/** The kinds that each command protects. The rows differ on purpose, because each avoids another harm. */
const protectedKinds = {
  /** Neither written nor deleted: a running program owns each of these keys. */
  apply: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement", "padded_id", "leased"],
  /** Not written: without its lease, the key would hold its lock or announce its service forever. */
  import: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement", "padded_id"],
  /** Not deleted, although the input lacks them: an export omits these keys, or an import skips them. */
  import_delete: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement"],
  /** Neither overwritten nor deleted: deleting an entry would give its lock a second holder. */
  revert: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement"],
  /** Not restored after a delete: an entry would block its lock or election without a holder. */
  revert_of_delete: ["proa_lock", "etcd_lock", "etcd_announcement"],
  /** Not deleted with a range: unlike the holder of a proa lock, these holders do not watch their keys, and would keep running. */
  del: ["etcd_lock", "etcd_announcement"],
  /** Omitted. A key that may be a registered service is exported, and marked so that an import skips it. */
  export: ["proa_lock", "period_record", "etcd_lock"],
  /** The put that is suggested after a failed save keeps their lease. */
  edit: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement"],
  /** The dashboard warns before it deletes them, and does not offer to restore them. */
  dashboard_delete: ["proa_lock", "period_record", "etcd_lock", "etcd_announcement"],
} as const satisfies Record<string, readonly KeyKind[]>;

/** A row of the table of protected kinds. */
export type KeyPolicy = keyof typeof protectedKinds;

/** Whether the command with this policy protects the key. The table says what that means for each command. */
export function isProtected(policy: KeyPolicy, item: ClassifiedKey): boolean {
  const kinds: readonly KeyKind[] = protectedKinds[policy];
  return kinds.includes(keyKindOf(item));
}

const utf8 = new TextDecoder();

/** The kind of one version of a key. It reads the value only of a key that is named by its lease. */
export function keyKindOf(item: ClassifiedKey): KeyKind {
  const api = lockApiOf(item);
  if (api === "proa")
    return item.lease === 0 && lockNameOf(utf8.decode(item.key)) === null ? "period_record" : "proa_lock";
  if (api === "etcd") return (item.value?.length ?? 0) === 0 ? "etcd_lock" : "etcd_announcement";
  if (item.lease === 0) return "ordinary";
  return isNamedByLease(item) ? "padded_id" : "leased";
}

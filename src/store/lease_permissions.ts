/** Checks the keys of a lease against permissions. Skips from range to range, so the work does not grow with the keys. */
import type { Rights } from "../auth/rights.ts";
import { keyBytes, keyText } from "../wire/mod.ts";
import type { LeaseIndex } from "./leases.ts";

/** The first key of the lease that `rights` may not write. */
export function firstUnwritable(leases: LeaseIndex, id: number, rights: Rights): Uint8Array | null {
  let key = firstKey(leases, id, new Uint8Array(0));
  while (key !== null && rights.mayWriteKey(key)) {
    const end = rights.writableFrom(key)?.end ?? null;
    key = end === null ? null : firstKey(leases, id, end);
  }
  return key;
}

/** Whether the lease has a writable key, or no key at all. */
export function mayRenew(leases: LeaseIndex, id: number, rights: Rights): boolean {
  let key = firstKey(leases, id, new Uint8Array(0));
  if (key === null) return true;
  while (key !== null && !rights.mayWriteKey(key)) {
    const next = rights.writableFrom(key);
    key = next === null ? null : firstKey(leases, id, next.start);
  }
  return key !== null;
}

export function isAttached(leases: LeaseIndex, id: number, key: Uint8Array): boolean {
  const first = firstKey(leases, id, key);
  return first !== null && Buffer.compare(first, key) === 0;
}

/** The first key of the lease from `start` on. */
function firstKey(leases: LeaseIndex, id: number, start: Uint8Array): Uint8Array | null {
  let first: Uint8Array | null = null;
  leases.get(id)?.keys.visit(keyText(start), (key) => {
    first = keyBytes(key);
    return false;
  });
  return first;
}

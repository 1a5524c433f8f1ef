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

/** The first key of the lease that `rights` may read but not write. */
export function firstReadOnly(leases: LeaseIndex, id: number, rights: Rights): Uint8Array | null {
  let key = firstKey(leases, id, new Uint8Array(0));
  while (key !== null && (!rights.mayReadKey(key) || rights.mayWriteKey(key))) {
    const next = (rights.mayReadKey(key) ? rights.writableFrom(key)?.end : rights.readableFrom(key)?.start) ?? null;
    key = next === null ? null : firstKey(leases, id, next);
  }
  return key;
}

/** The first key of the lease that `rights` may read. */
export function firstReadable(leases: LeaseIndex, id: number, rights: Rights): Uint8Array | null {
  let key = firstKey(leases, id, new Uint8Array(0));
  while (key !== null && !rights.mayReadKey(key)) {
    const next = rights.readableFrom(key);
    key = next === null ? null : firstKey(leases, id, next.start);
  }
  return key;
}

/** Whether the lease has a key that `rights` may not read. */
export function hasHiddenKey(leases: LeaseIndex, id: number, rights: Rights): boolean {
  let key = firstKey(leases, id, new Uint8Array(0));
  while (key !== null && rights.mayReadKey(key)) {
    const end = rights.readableFrom(key)?.end ?? null;
    key = end === null ? null : firstKey(leases, id, end);
  }
  return key !== null;
}

/** The number of keys of the lease that `rights` may read. Visits each of those keys. */
export function countReadable(leases: LeaseIndex, id: number, rights: Rights): number {
  let count = 0;
  for (let key = firstKey(leases, id, new Uint8Array(0)); key !== null;) {
    const range = rights.readableFrom(key);
    if (range === null) break;
    const end = range.end === null ? null : keyText(range.end);
    leases.get(id)?.keys.visit(keyText(rights.mayReadKey(key) ? key : range.start), (text) => {
      if (end !== null && text >= end) return false;
      count++;
      return true;
    });
    key = range.end === null ? null : firstKey(leases, id, range.end);
  }
  return count;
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

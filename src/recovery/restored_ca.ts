/** Decides which CA a restored or recovered cluster trusts. */
import { createHmac } from "node:crypto";
import { assert } from "../lib/assert.ts";
import {
  adoptedRecordPrefix,
  type Authority,
  authorityIn,
  caRecord,
  guardRecord,
  rotationRecord,
} from "../service/join/join_records.ts";
import { inheritedCaChange } from "../service/join/inherited_ca.ts";
import type { Store } from "../store/mod.ts";

/**
 * Ends the rotation that `store` was saved in, because the original cluster may have ended it since. Returns whether
 * there was a rotation. The result is the same on every node that restores the backup.
 */
export function endSavedRotation(store: Store): boolean {
  const { records, rules } = store;
  const authority = authorityIn(records);
  if (authority?.previous === undefined) return false;
  const { cert, key } = authority;
  // The old disks have the secret of the access tokens unless the rotation is guarded. They never have the new key.
  const secret = new Uint8Array(createHmac("sha256", key).update(rules.secret).digest());
  store.amend({
    records: [
      { name: caRecord, value: JSON.stringify({ cert, key } satisfies Authority) },
      { name: rotationRecord, value: null },
      { name: guardRecord, value: null },
      ...records.list(adoptedRecordPrefix).map(({ name }) => ({ name, value: null })),
    ],
    rules: rules.enabled ? [{ kind: "disable" }, { kind: "enable", secret }] : [],
  });
  assert(authorityIn(store.records)?.previous === undefined, "the restored cluster still trusts the previous CA");
  assert(store.rules.enabled === rules.enabled, "the new secret of the tokens turned authentication on or off");
  return true;
}

/** Notes that disks outside the new cluster hold the key of its CA, for `proa doctor`. Returns whether it did. */
export function markCaInherited(store: Store): boolean {
  const authority = authorityIn(store.records);
  if (authority === null) return false;
  const records = [inheritedCaChange(authority)];
  if (typeof store.records.after(records) === "string") return false;
  store.amend({ records });
  return true;
}

/** Decides which CA a restored or recovered cluster trusts. */
import { createHmac } from "node:crypto";
import { assert } from "../lib/assert.ts";
import { unlessFailed } from "../lib/errors.ts";
import type { PkiDirectory } from "../server/managed/pki_directory.ts";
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

/** Takes over the CA of the survivor's files, if its log has lost a rotation. {@link endSavedRotation} completes that. */
export function keepLostRotation(store: Store, pki: PkiDirectory): void {
  const recorded = authorityIn(store.records);
  const newer = recorded && unlessFailed(() => pki.newerAuthority(recorded));
  if (newer !== null) replaceAuthority(store, newer);
}

/**
 * Ends the rotation that `store` was saved in, because the original cluster may have ended it since. Returns whether
 * there was a rotation. The result is the same on every node that restores the backup.
 */
export function endSavedRotation(store: Store): boolean {
  const authority = authorityIn(store.records);
  if (authority?.previous === undefined) return false;
  const { cert, key } = authority;
  replaceAuthority(store, { cert, key });
  assert(authorityIn(store.records)?.previous === undefined, "the restored cluster still trusts the previous CA");
  return true;
}

function replaceAuthority(store: Store, authority: Authority): void {
  const { records, rules } = store;
  // The old disks have the secret of the access tokens unless the rotation is guarded. They never have the new key.
  const secret = new Uint8Array(createHmac("sha256", authority.key).update(rules.secret).digest());
  store.amend({
    records: [
      { name: caRecord, value: JSON.stringify(authority) },
      { name: rotationRecord, value: null },
      { name: guardRecord, value: null },
      ...records.list(adoptedRecordPrefix).map(({ name }) => ({ name, value: null })),
    ],
    rules: rules.enabled ? [{ kind: "disable" }, { kind: "enable", secret }] : [],
  });
  assert(store.rules.enabled === rules.enabled, "the new secret of the tokens turned authentication on or off");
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

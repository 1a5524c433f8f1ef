/**
 * Remembers that a restored or recovered cluster kept the CA of its predecessor, whose disks hold the key. The new cluster
 * does not know those members, so it cannot count them as removed.
 */
import type { RecordChange } from "../../wire/mod.ts";
import type { Authority, Records } from "./join_records.ts";

/**
 * Holds the certificate of that CA, so that any new CA ends the inheritance, whichever version creates it. The name
 * is outside `join/`, which `--init` clears on a restored cluster although it keeps the CA.
 */
const inheritedCaRecord = "cluster/inherited_ca";

/** Marks `authority` as inherited. */
export function inheritedCaChange({ cert }: Authority): RecordChange {
  return { name: inheritedCaRecord, value: cert };
}

/** Whether the CA with this certificate is the one that the cluster has inherited. */
export function isInheritedCa(records: Records, cert: string): boolean {
  return records.get(inheritedCaRecord)?.value === cert;
}

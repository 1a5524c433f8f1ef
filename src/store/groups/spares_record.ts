/**
 * The cluster record that lists the spares: the learners that are meant to stay learners, and therefore replicate every
 * space. A node can never leave a space and return (rule P13), so a learner that is only joining or leaving must not be
 * added to the spaces that have their own voters. The leader of `default` maintains the list (`src/server/spares`).
 */
import type { NodeId } from "../../raft/mod.ts";
import type { RecordChange } from "../../wire/mod.ts";
import type { Records } from "../mod.ts";

export const sparesRecord = "spares/nodes";

/** Ascending. Shortly before and after a change of members, the list may name a node that is not a learner. */
export function sparesIn(records: Records): readonly NodeId[] {
  return records.get(sparesRecord)?.value.split(",").map(Number) ?? [];
}

/** The change that stores `ids` as the spares. */
export function sparesChange(ids: readonly NodeId[]): RecordChange {
  return { name: sparesRecord, value: [...new Set(ids)].sort((a, b) => a - b).join() || null };
}

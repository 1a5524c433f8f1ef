/**
 * The past of deployed prefixes, which outlasts compaction. It is recorded as the writes happen, so it does not depend on
 * when the history is compacted.
 *
 *     Journal        one deployed prefix: its deployments, its other writes, and the revisions that stay readable
 *     Prefixes       finds the journals that cover a key
 *     EditSizes      finds the journal that must merge a write when all journals together keep too many
 *     KeptVersions   the versions that any journal needs. They share their rows with the history until that drops them
 *     Past           records each revision, and drops what no journal needs any more
 *
 * Example: deployments at revisions 10 and 50, and writes by hand at 20, 30 and 40, with room for one such write.
 *
 *     revision   9   10 … 19   20 … 39   40 … 49   50 …
 *     readable   yes yes       no        yes       yes
 *
 * The writes at 20 and 30 were merged: a version that only revisions 20 to 39 show is dropped.
 */
export { editLimits, type JournalState, type KeptDeployment } from "./journal.ts";
export { type KeptRecord, type KeptVersion, unlisted } from "./kept_versions.ts";
export { Past } from "./past.ts";

/**
 * Views: the keys and their history as they were at one moment, while commands go on changing them. An image is written from
 * them. A version that a command replaces or removes stays in memory until every view has visited it.
 */
export type { HistoryView } from "./history_view.ts";
export type { KeyView } from "./key_view.ts";
export type { PinnedRows } from "./pinned_rows.ts";
export type { RetainedChanges, RetainedRun } from "./retained_changes.ts";
export { Views } from "./views.ts";

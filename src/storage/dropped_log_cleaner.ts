/**
 * Deletes the entries of dropped groups incrementally. Deleting a long log takes as long as writing it and would block
 * the node. So a drop only records which groups have leftover entries, and the entries are deleted in batches. After a
 * restart, deletion resumes from that record.
 */
import type { GroupId } from "../raft/mod.ts";
import type { SqliteDatabase, SqliteRow } from "../runtime/runtime.ts";
import type { NewGroup } from "./storage.ts";
import { deleteEntries, rowKeyOf, rowKeyRange } from "./rows.ts";

/** The limits of one batch: a few milliseconds of work. */
const batchEntriesMax = 512;
const batchBytesMax = 1024 * 1024;

const selectLengths = `
  SELECT idx, length(payload) AS bytes FROM entries WHERE place BETWEEN ? AND ? ORDER BY place LIMIT ${batchEntriesMax}`;

export const selectDroppedGroups = "SELECT value FROM meta WHERE name = 'left_over'";

/** Decodes the result of {@link selectDroppedGroups}. */
export function decodeDroppedGroups(row: SqliteRow | null): readonly GroupId[] {
  const text = String(row?.["value"] ?? "");
  return text === "" ? [] : text.split(" ").map(Number);
}

export class DroppedLogCleaner {
  private groups: readonly GroupId[] | null = null;

  constructor(private readonly database: SqliteDatabase) {}

  get isEmpty(): boolean {
    return this.list.length === 0;
  }

  /** Must run in the transaction that deletes the remaining state of the groups. */
  add(groups: readonly GroupId[]): void {
    this.saveGroups([...this.list, ...groups]);
  }

  /** A new group must not see the entries of an earlier group with the same id. */
  deleteAllOf(groups: readonly NewGroup[]): void {
    while (groups.some(({ group }) => this.list.includes(group))) this.deleteBatch();
  }

  /** Deletes one batch in its own transaction. */
  deleteBatch(): void {
    this.database.exec("BEGIN IMMEDIATE");
    this.deleteFirst();
    this.database.exec("COMMIT");
  }

  private deleteFirst(): void {
    const [group, ...others] = this.list;
    if (group === undefined) return;
    const [first, last] = rowKeyRange(group);
    const rows = this.database.prepare(selectLengths).all(first, last);
    let bytes = 0;
    const overflowRow = rows.find((row) => (bytes += Number(row["bytes"])) > batchBytesMax);
    const end = overflowRow ?? rows.at(-1);
    if (end !== undefined) this.database.prepare(deleteEntries).run(first, rowKeyOf(group, Number(end["idx"])));
    const isLast = overflowRow === undefined && rows.length < batchEntriesMax;
    if (isLast) this.saveGroups(others);
  }

  private get list(): readonly GroupId[] {
    if (this.groups !== null) return this.groups;
    return (this.groups = decodeDroppedGroups(this.database.prepare(selectDroppedGroups).get()));
  }

  private saveGroups(groups: readonly GroupId[]): void {
    this.database.prepare("INSERT OR REPLACE INTO meta (name, value) VALUES ('left_over', ?)").run(groups.join(" "));
    this.groups = groups;
  }
}

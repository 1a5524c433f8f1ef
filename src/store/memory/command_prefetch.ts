/**
 * Prefetches, in batches, the memory that an entry's next commands will read. A lone command stalls on its key, its
 * hash table slot and its newest version in turn, which takes longer than all its other work. Changes no state.
 */
import { CommandCursor } from "../../wire/mod.ts";
import { batchKeysMax, KeyBatch } from "./key_batch.ts";
import type { KeyTable } from "./key_table.ts";
import { noRow } from "./rows.ts";
import type { Versions } from "./versions.ts";

/** The structures in which keys are looked up. */
interface KeyMemory {
  readonly table: KeyTable;
  readonly versions: Versions;
}

/** Prefetching does not pay off below this total command size. Bytes. */
const commandsBytesMin = 1024;

/** Shared by all instances: nothing in it is read after the step that filled it. */
const batch = new KeyBatch();

/** Returns a prefetcher for complete commands that are about to be applied to `keys`; null for a small batch. */
export function prefetchFor(commands: Uint8Array, keys: KeyMemory): CommandPrefetch | null {
  return commands.length < commandsBytesMin ? null : new CommandPrefetch(commands, keys);
}

class CommandPrefetch {
  private readonly ahead: CommandCursor;
  private left = 0;

  constructor(
    commands: Uint8Array,
    private readonly keys: KeyMemory,
  ) {
    this.ahead = new CommandCursor(commands);
  }

  /** To be called before each command. */
  step(): void {
    if (this.left-- > 0) return;
    this.left = batchKeysMax - 1;
    this.prefetchBatch();
  }

  private prefetchBatch(): void {
    const { ahead, keys } = this;
    batch.count = 0;
    while (batch.count < batchKeysMax && ahead.next()) batch.add(ahead);
    keys.table.prefetch(ahead.commands, batch);
    const { rows } = keys.versions;
    const { found, count } = batch;
    for (let i = 0; i < count; i++) found[i] = rows.key(found[i] ?? noRow);
  }
}

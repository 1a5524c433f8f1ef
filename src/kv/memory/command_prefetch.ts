/**
 * Prefetches what the next commands of an entry read, many at a time: one alone waits for its key, then for its place in the
 * table, then for its newest version, which together take longer than all the rest. Changes nothing.
 */
import { CommandCursor } from "../../wire/mod.ts";
import { batchKeysMax, KeyBatch } from "./key_batch.ts";
import type { KeyTable } from "./key_table.ts";
import { noRow } from "./rows.ts";
import type { Versions } from "./versions.ts";

/** Where the keys of commands lie. */
interface KeyMemory {
  readonly table: KeyTable;
  readonly versions: Versions;
}

/** Fewer commands are not worth it. Bytes. */
const commandsBytesMin = 1024;

/** One for all: nothing in it is read after the step that filled it. */
const batch = new KeyBatch();

/** For whole commands that are about to be applied to `keys`; null for few of them. */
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
    this.look();
  }

  private look(): void {
    const { ahead, keys } = this;
    batch.count = 0;
    while (batch.count < batchKeysMax && ahead.next()) batch.add(ahead);
    keys.table.prefetch(ahead.commands, batch);
    const { rows } = keys.versions;
    const { found, count } = batch;
    for (let i = 0; i < count; i++) found[i] = rows.key(found[i] ?? noRow);
  }
}

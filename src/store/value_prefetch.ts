/**
 * Finds the values on disk that commands will probably read, so that they are loaded together and early. A wrong guess
 * only costs time: a transaction waits for any value that it still lacks. Puts and deletes read no value.
 */
import { areSingleKeyCommands, CommandCursor, readOnce, decodeQuery, decodeTxn, wrappedCommand } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { type Extent, type Row, type ValueLoad } from "./memory/mod.ts";
import { decideComparison } from "./txn.ts";

/** More would push the first values out of a small cache before they are used. */
const prefetchedBytesMax = 8 * 1024 * 1024;
const rangeKeysMax = 256;

/** Null if no value is needed. Without `needsResults`, the reads of a transaction run only under a request id. */
export function prefetchValues(keys: KeySpace, commands: Uint8Array, needsResults: boolean): ValueLoad | null {
  const { rows, large } = keys.versions;
  if (large?.hasAbsent !== true) return null;
  const extents = new Set<Extent>();
  let bytes = 0;
  for (const row of rowsReadBy(keys, commands, needsResults)) {
    const extent = rows.extent(row);
    if (extent === 0 || large.isCached(extent)) continue;
    extents.add(extent);
    if ((bytes += rows.length(row)) >= prefetchedBytesMax) break;
  }
  return extents.size === 0 ? null : large.prefetch([...extents]);
}

/** The size of the values that `commands` will probably return, or compare after a read from disk. */
export function bytesReadBy(keys: KeySpace, commands: Uint8Array): number {
  let bytes = 0;
  for (const row of rowsReadBy(keys, commands, true)) bytes += keys.versions.rows.length(row);
  return bytes;
}

function* rowsReadBy(keys: KeySpace, commands: Uint8Array, needsResults: boolean): Iterable<Row> {
  if (areSingleKeyCommands(commands)) return;
  for (const command = new CommandCursor(commands); command.next();) {
    const { kind } = command;
    if (kind === "once") yield* rowsReadBy(keys, readOnce(command.body()).commands, true);
    else if (kind === "as" || kind === "within")
      yield* rowsReadBy(keys, wrappedCommand(command).commands, needsResults);
    else if (kind === "txn") yield* rowsOfTxn(keys, command.body(), needsResults);
  }
}

/** Assumes that a comparison holds if that depends on a value on disk, or on the numbers of a range. */
function* rowsOfTxn(keys: KeySpace, body: Uint8Array, needsResults: boolean): Iterable<Row> {
  const txn = decodeTxn(body);
  let branch = txn.then;
  for (const comparison of txn.compare) {
    const { key: start, end, target } = comparison;
    const rows =
      end === undefined ? [keys.find(start)] : target === "value" ? keys.firstRows({ start, end }, rangeKeysMax) : [];
    const outcomes = rows.map((row) => decideComparison(keys, row, comparison));
    yield* rows.filter((_, at) => outcomes[at] === null);
    if (!outcomes.includes(false)) continue;
    branch = txn.else;
    break;
  }
  for (const operation = new CommandCursor(branch); needsResults && operation.next();) {
    const query = operation.kind === "query" ? decodeQuery(operation.body()) : null;
    if (query?.kind === "get") yield keys.find(query.key);
    else if (query?.kind === "range" && !query.keysOnly)
      yield* keys.firstRows(query, Math.min(query.limit ?? Infinity, rangeKeysMax));
  }
}

/**
 * Finds the values on disk that commands will probably read, so that they are loaded together and early. A wrong guess
 * only costs time: a transaction waits for any value that it still lacks. Puts and deletes read no value.
 */
import {
  areSingleKeyCommands,
  CommandCursor,
  type Comparison,
  rangeResponseBytesMax,
  readOnce,
  decodeQuery,
  decodeTxn,
  wrappedCommand,
} from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { type Extent, noRow, type Row, type ValueLoad } from "./memory/mod.ts";
import { decideComparison } from "./txn.ts";
import { queryBytesOf } from "./result_size.ts";

/** More would push the first values out of a small cache before they are used. */
const prefetchedBytesMax = 8 * 1024 * 1024;
const rangeKeysMax = 256;
/** A guess is made in one turn, so it compares only about this much of values. Bytes. */
const comparedBytesMax = 1024 * 1024;

interface Guess {
  readonly keys: KeySpace;
  /** Whether the values that are returned count, or only those that are compared. */
  readonly findsResults: boolean;
  comparedBytes: number;
}

/** Null if no value is needed. Without `needsResults`, the reads of a transaction run only under a request id. */
export function prefetchValues(keys: KeySpace, commands: Uint8Array, needsResults: boolean): ValueLoad | null {
  const { rows, large } = keys.versions;
  if (large?.hasAbsent !== true) return null;
  const extents = new Set<Extent>();
  let bytes = 0;
  for (const row of rowsReadBy({ keys, findsResults: true, comparedBytes: 0 }, commands, needsResults)) {
    const extent = rows.extent(row);
    if (extent === 0 || large.isCached(extent)) continue;
    extents.add(extent);
    if ((bytes += rows.length(row)) >= prefetchedBytesMax) break;
  }
  return extents.size === 0 ? null : large.prefetch([...extents]);
}

/**
 * The size of what `commands` will probably return, or compare after a read from disk. `keys` is null if this node does
 * not host the space.
 */
export function bytesReadBy(keys: KeySpace | null, commands: Uint8Array): number {
  if (areSingleKeyCommands(commands)) return 0;
  let bytes = 0;
  if (keys !== null)
    for (const row of rowsReadBy({ keys, findsResults: false, comparedBytes: 0 }, commands, false))
      bytes += keys.versions.rows.length(row);
  return bytes + resultBytesOf(keys, commands);
}

/** Earlier writes can change which branch runs, so the larger branch counts. */
function resultBytesOf(keys: KeySpace | null, commands: Uint8Array): number {
  let bytes = 0;
  for (const command = new CommandCursor(commands); command.next();) {
    const { kind } = command;
    if (kind === "query") bytes += queryBytesOf(keys, decodeQuery(command.body()));
    else if (kind === "once") bytes += resultBytesOf(keys, readOnce(command.body()).commands);
    else if (kind === "as" || kind === "within") bytes += resultBytesOf(keys, wrappedCommand(command).commands);
    else if (kind === "txn") {
      const txn = decodeTxn(command.body());
      bytes += Math.min(rangeResponseBytesMax, Math.max(resultBytesOf(keys, txn.then), resultBytesOf(keys, txn.else)));
    }
  }
  return bytes;
}

function* rowsReadBy(guess: Guess, commands: Uint8Array, needsResults: boolean): Iterable<Row> {
  if (areSingleKeyCommands(commands)) return;
  for (const command = new CommandCursor(commands); command.next();) {
    const { kind } = command;
    if (kind === "once") yield* rowsReadBy(guess, readOnce(command.body()).commands, guess.findsResults);
    else if (kind === "as" || kind === "within")
      yield* rowsReadBy(guess, wrappedCommand(command).commands, needsResults);
    else if (kind === "txn") yield* rowsOfTxn(guess, command.body(), needsResults);
  }
}

/** Assumes that a comparison holds if that depends on a value on disk, or on the numbers of a range. */
function* rowsOfTxn(guess: Guess, body: Uint8Array, needsResults: boolean): Iterable<Row> {
  const { keys } = guess;
  const txn = decodeTxn(body);
  let branch = txn.then;
  for (const comparison of txn.compare) {
    const { key: start, end, target } = comparison;
    const rows =
      end === undefined ? [keys.find(start)] : target === "value" ? keys.firstRows({ start, end }, rangeKeysMax) : [];
    const outcomes = rows.map((row) => guessComparison(guess, row, comparison));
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

/** Like {@link decideComparison}. Past the limit, a comparison with a value in memory is assumed to hold. */
function guessComparison(guess: Guess, row: Row, comparison: Comparison): boolean | null {
  const { keys } = guess;
  const { operand } = comparison;
  if (typeof operand === "number" || row === noRow) return decideComparison(keys, row, comparison);
  if (guess.comparedBytes >= comparedBytesMax) return keys.versions.absentChecksum(row) === null ? true : null;
  guess.comparedBytes += operand.length;
  return decideComparison(keys, row, comparison);
}
